/* Diagnoses a file that should contain a PEM certificate, key or CRL but does not. Performs no I/O.
 */
#ifndef HOLDFAST_TLS_PEM_EXPLAIN_H
#define HOLDFAST_TLS_PEM_EXPLAIN_H

#include "raftstore/tls/pem.h"

/* Return NULL if the file has a PEM block of the wanted kind; otherwise a static explanation to
 * print after "PATH: ". */
const char *pem_explain(const struct buf *file, enum pem_kind wanted);

#endif
