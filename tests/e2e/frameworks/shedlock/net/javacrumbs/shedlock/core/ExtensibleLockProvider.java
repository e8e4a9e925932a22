package net.javacrumbs.shedlock.core;

/** A test double for ShedLock's marker of providers whose locks can be extended. */
public interface ExtensibleLockProvider extends LockProvider {
}
