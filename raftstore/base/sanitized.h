/* Detects sanitizer builds. With AddressSanitizer, pools free their memory instead of reusing it,
 * so that use-after-free is detected. */
#ifndef HOLDFAST_BASE_SANITIZED_H
#define HOLDFAST_BASE_SANITIZED_H

#ifndef __has_feature
#define __has_feature(name) 0
#endif

#if defined(__SANITIZE_ADDRESS__) || __has_feature(address_sanitizer)
#define SANITIZED_ADDRESS 1
#else
#define SANITIZED_ADDRESS 0
#endif

#if defined(__SANITIZE_THREAD__) || __has_feature(thread_sanitizer)
#define SANITIZED_THREAD 1
#else
#define SANITIZED_THREAD 0
#endif

#endif
