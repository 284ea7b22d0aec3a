/* Simulate a slow disk through LD_PRELOAD: delay each fdatasync by the seconds in the file $SLOW_SYNC, if it exists. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int descriptor)
{
    FILE *file = fopen(getenv("SLOW_SYNC"), "re");
    double seconds;

    if (file) {
        if (fscanf(file, "%lf", &seconds) == 1)
            usleep(seconds * 1e6);
        fclose(file);
    }
    return syscall(SYS_fdatasync, descriptor);
}
