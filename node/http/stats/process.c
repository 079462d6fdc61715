#include "node/http/stats/process.h"

#include <dirent.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

uint64_t process_open_files(void)
{
    struct stat folder; /* Linux 6.2 and newer tell the number as its size, which spares the list */
    if (!stat("/proc/self/fd", &folder) && folder.st_size > 0) return (uint64_t)folder.st_size;
    uint64_t count = 0;
    DIR *d = opendir("/proc/self/fd");
    if (!d) return 0;
    while (readdir(d)) count++;
    closedir(d);
    return count > 3 ? count - 3 : 0; /* ".", "..", and the folder's own */
}

uint64_t disk_free_bytes(const char *path)
{
    struct statvfs fs;
    return statvfs(path, &fs) ? 0 : (uint64_t)fs.f_bavail * fs.f_frsize;
}
