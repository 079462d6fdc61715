#include "node/http/definitions/upload.h"

#include <string.h>

#include "router/json.h"

/* A form of the page, or of curl -F file=@...: the file is the part that has a name of a file, or else the first. */
static struct slice file_of_form(struct slice form)
{
    static const char filename[] = "filename=", end_of_head[] = "\r\n\r\n", line[] = "\r\n";
    const uint8_t *boundary_end =
        form.size > 2 && !memcmp(form.data, "--", 2) ? memmem(form.data, form.size, line, 2) : NULL;
    if (!boundary_end) return form;
    const uint8_t *end = form.data + form.size;
    const uint8_t *named = memmem(form.data, form.size, filename, sizeof filename - 1);
    const uint8_t *from = named ? named : form.data;
    const uint8_t *start = memmem(from, (size_t)(end - from), end_of_head, 4);
    if (!start) return form;
    size_t size = (size_t)(boundary_end - form.data);
    const uint8_t *stop = start += 4;
    while ((stop = memmem(stop, (size_t)(end - stop), form.data, size)) && (stop < start + 2 || stop[-1] != '\n'))
        stop++;
    return slice_of(start, (size_t)((stop ? stop - 2 : end) - start));
}

json_t *upload_read(struct request *r, struct err *err)
{
    struct buf text = {0};
    if (r->body) return json_incref(r->body);
    buf_put_slice(&text, file_of_form(buf_slice(&r->bytes)));
    json_t *file = json_of_file(&text, err);
    if (file && !json_is_object(file)) err_set(err, ERR_FORMAT, "the file does not contain a JSON object");
    buf_close(&text);
    return file;
}
