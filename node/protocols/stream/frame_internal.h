/* The description of every command, shared by reading and putting. Inside node/protocols/stream only. */
#ifndef WARREN_NODE_STREAM_FRAME_INTERNAL_H
#define WARREN_NODE_STREAM_FRAME_INTERNAL_H

#include "node/protocols/stream/frame.h"

enum stream_field_type {
    FIELD_END,
    FIELD_U8,
    FIELD_U16,
    FIELD_U32,
    FIELD_U64,
    FIELD_TEXT,          /* u16 size, 65535 for none | UTF-8 */
    FIELD_BYTES,         /* i32 size, -1 for none | bytes */
    FIELD_REST,          /* all that is left */
    FIELD_OFFSET,        /* u16 type | u64 value for the last two types */
    FIELD_OFFSET_PADDED, /* the same, and the rest of the frame is ignored; a refusal may omit it */
    FIELD_LIST,          /* i32 count | items of a shape */
    FIELD_LIST_LAST,     /* the same, but the items fill the rest of the frame, whatever the count says */
    FIELD_LIST_MAYBE     /* the same, but it may be missing */
};

struct stream_field {
    uint8_t type;    /* enum stream_field_type */
    uint8_t shape;   /* enum stream_shape, of a list */
    uint8_t since;   /* the version that brought it; 0: it was always there */
    uint16_t offset; /* in struct stream_frame */
};

enum { FIELDS_MAX = 6 };

enum stream_command_flag {
    COMMAND_ASKED = 1,         /* there is a question ... */
    COMMAND_ANSWERED = 2,      /* ... and an answer */
    COMMAND_UNCORRELATED = 4,  /* the question has no correlation id */
    COMMAND_BARE_ANSWER = 8,   /* neither has the answer, nor a code */
    COMMAND_CODELESS = 16,     /* the answer has a correlation id, but no code */
    COMMAND_ALWAYS_FIELDS = 32 /* the answer has its fields whatever its code */
};

struct stream_command {
    const char *name;
    uint8_t flags;
    uint8_t version; /* the highest */
    struct stream_field question[FIELDS_MAX];
    struct stream_field answer[FIELDS_MAX];
};

const struct stream_command *stream_command_describe(uint16_t key); /* NULL: there is none */

#endif
