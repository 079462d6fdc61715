/* warrend --object-store: lets warrenctl use an object store (docs/internals/formats/objects.md). */
#ifndef WARREN_NODE_START_OBJECT_TOOL_H
#define WARREN_NODE_START_OBJECT_TOOL_H

/* Answers requests from standard input until it ends, and returns the exit code. */
int object_tool_run(void);

#endif
