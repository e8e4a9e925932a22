// Subscriptions to an AbortSignal in constant time.
//
// addEventListener() searches all listeners of a signal, which takes quadratic time if thousands of tasks share one.
"use strict";

/** @type {WeakMap<AbortSignal, {callbacks: Set<() => void>, handleEvent(): void}>} */
const listeners = new WeakMap();

/**
 * Calls `callback` when `signal` becomes aborted.  Returns a function that unsubscribes.
 * @param {AbortSignal | undefined} signal @param {() => void} callback
 */
function onAbort(signal, callback) {
  if (!signal) return () => {};
  const known = listeners.get(signal), callbacks = known ? known.callbacks : new Set();
  const listener = known || { callbacks, handleEvent: () => callbacks.forEach((notify) => notify()) };
  listeners.set(signal, listener);
  if (!callbacks.size) signal.addEventListener("abort", listener.handleEvent);
  callbacks.add(callback);
  return () => {
    callbacks.delete(callback);
    if (!callbacks.size) signal.removeEventListener("abort", listener.handleEvent);
  };
}

module.exports = { onAbort };
