/* Web pages of other origins (CORS, part of the Fetch standard).
 *
 * A browser lets a page of another origin read an answer only if the answer names that origin.
 * Before a request with a token it asks first: a preflight, which comes without the token.  Pages
 * are served if --allow-origin names them; without it no answer says anything of this.
 *
 * No answer allows credentials: a page must have a token and send it.  So "*" gives nobody anything
 * without one; but what is open to everybody, health and metrics, it does not cover, since a page
 * could read that by way of a browser inside a network that is closed to its maker. */
#ifndef HOLDFAST_TOOLS_GATEWAY_HTTP_CORS_H
#define HOLDFAST_TOOLS_GATEWAY_HTTP_CORS_H

#include "tools/gateway/http/request.h"

/* Answer if it is a preflight.  Return: false: it is none, or no pages are served at all. */
bool cors_preflight(struct call *call, const char *method);

/* Add to any answer what the browser wants to see. */
void cors_add(const struct call *call, struct MHD_Response *response);

#endif
