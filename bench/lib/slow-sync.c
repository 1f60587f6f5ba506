/* Preloaded into a server, this delays every sync by DELAY_MS while the file that SLOW_SYNC_FILE names exists. */
#define _DEFAULT_SOURCE /* Declares syscall and usleep, which are not part of ISO C. */
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int fd) {
  if (access(getenv("SLOW_SYNC_FILE"), F_OK) == 0) usleep(DELAY_MS * 1000);
  return syscall(call, fd);
}

int fsync(int fd) { return delayed(SYS_fsync, fd); }
int fdatasync(int fd) { return delayed(SYS_fdatasync, fd); }
