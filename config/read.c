/* The text of one file, in whatever form it was saved. */
#include <errno.h>

#include "base/text.h"
#include "config/config_internal.h"

int config_read_text(const char *path, size_t size_max, struct buf *text, struct err *err)
{
    FILE *f = fopen(path, "rbe");
    if (!f) return (int)err_set_errno(err, errno, "open %s", path);
    size_t got;
    while (text->size <= size_max && (got = fread(buf_reserve(text, 4096), 1, 4096, f)) > 0) text->size += got;
    int code = 0;
    if (ferror(f)) code = (int)err_set_errno(err, errno, "read %s", path); /* a directory opens, but does not read */
    else if (text->size > size_max)
        code = (int)err_set(err, ERR_FORMAT, "%s: the file is longer than %zu bytes", path, size_max);
    fclose(f);
    if (!code && text_decode(text, err)) code = (int)err_wrap(err, "%s", path);
    return code;
}
