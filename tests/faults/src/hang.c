/* Preloaded into a server: its syncs wait while the file $HANG_FILE exists. Unlike a frozen file system, this ends with the process. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int after_hang(long call, int file) {
    while (access(getenv("HANG_FILE"), F_OK) == 0) usleep(20000);
    return syscall(call, file);
}

int fsync(int file) { return after_hang(SYS_fsync, file); }
int fdatasync(int file) { return after_hang(SYS_fdatasync, file); }
