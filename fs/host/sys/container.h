/* Finds the name of the container or pod that a process runs in, which is its host name. */
#ifndef HOLDFAST_FS_HOST_SYS_CONTAINER_H
#define HOLDFAST_FS_HOST_SYS_CONTAINER_H

#define CONTAINER_NAME_BYTES 65u

/* Store the host name of a process, which the process may have chosen.  It is empty if it is that of the
 * daemon or of process 1, or if the daemon may not enter UTS namespaces.  No file of the process is
 * read, so the call cannot block. */
void container_name(int pidfd, char name[CONTAINER_NAME_BYTES]);

#endif
