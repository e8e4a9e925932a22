package net.javacrumbs.shedlock.core;

import java.time.Duration;
import java.time.Instant;

/** A test double for ShedLock's task settings. The components are named after its getters. */
public record LockConfiguration(Instant created, String getName, Duration getLockAtMostFor,
        Duration getLockAtLeastFor) {
}
