#include "node/runtime/start/owner.h"

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

int owner_become(const char *folder, struct err *err)
{
    struct stat s;
    if (geteuid() != 0 || stat(folder, &s) || !s.st_uid) return 0;
    const struct passwd *user = getpwuid(s.st_uid); /* a container's volume may belong to a number without a name */
    int failed = user ? initgroups(user->pw_name, s.st_gid) : setgroups(0, NULL);
    if (failed || setgid(s.st_gid) || setuid(s.st_uid))
        return (int)err_set_errno(err, errno, "cannot switch to the owner of %s (user ID %u)", folder,
                                  (unsigned)s.st_uid);
    return 0;
}
