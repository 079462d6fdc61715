/* What mapped_fs.c and mapped_write.c share. */
#ifndef WARREN_REPLICATION_STORE_MAPPED_INTERNAL_H
#define WARREN_REPLICATION_STORE_MAPPED_INTERNAL_H

#include "replication/store/mapped_fs.h"

/* Reading changes nothing here, because several threads read a segment through one handle. */
struct file {
    struct mapped_fs *owner;
    struct file *own;
    struct file *map; /* for reading; NULL if there was none when the file was opened */
    int flags;
    char path[];
};

/* The link that one operation has used last. It starts zeroed. */
struct open_link {
    struct link_name name;
    struct file *file; /* NULL: The link does not exist. */
    bool is_known;
};

/* Makes `link` refer to the extent's link. A missing link is no error. */
int open_link_select(const struct file *file, struct open_link *link, const struct mapped_extent *extent, struct err *err);
void open_link_close(const struct file *file, struct open_link *link);

/* Sets `*map` to NULL if the file has no map. */
int mapped_open_map(const struct file *file, int flags, struct file **map, struct err *err);

/* The functions of struct fs that mapped_write.c implements. */
int mapped_pwritev(struct file *file, const struct iovec *parts, int count, uint64_t offset, struct err *err);
int mapped_sync(struct file *file, struct err *err);

#endif
