// Subscriptions to an AbortSignal in constant time.
//
// addEventListener() searches all listeners of a signal, which takes quadratic time if thousands of tasks share one.
"use strict";

/** @type {WeakMap<AbortSignal, ReturnType<typeof newListener>>} */
const listeners = new WeakMap();

function newListener() {
  /** @type {Set<() => void>} */
  const callbacks = new Set();
  return { callbacks, handleEvent: () => callbacks.forEach((notify) => notify()) };
}

/**
 * Calls `callback` when `signal` becomes aborted.  Returns a function that unsubscribes.
 * @param {AbortSignal | undefined} signal @param {() => void} callback
 */
function onAbort(signal, callback) {
  if (!signal) return () => {};
  const { callbacks, handleEvent } = listeners.getOrInsertComputed(signal, newListener);
  if (!callbacks.size) signal.addEventListener("abort", handleEvent);
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (!callbacks.size) signal.removeEventListener("abort", handleEvent);
  };
}

module.exports = { onAbort };
