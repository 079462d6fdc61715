/* Binary search in anything that has indexes. Pure; any thread. */
#ifndef WARREN_BASE_BISECT_H
#define WARREN_BASE_BISECT_H

#include <stddef.h>

/* Returns the first index from `first` up to `end` for which `is_before` is false, or `end` if there is none.
 * `is_before` is an expression of the variable `index`, which the macro declares. The items for which it is true must
 * all come before the others. */
#define BISECT(index, first, end, is_before)                              \
    __extension__({                                                       \
        size_t bisect_low = (first);                                      \
        for (size_t bisect_high = (end); bisect_low < bisect_high;) {     \
            size_t index = bisect_low + ((bisect_high - bisect_low) / 2); \
            if (is_before) bisect_low = (index) + 1;                      \
            else bisect_high = (index);                                   \
        }                                                                 \
        bisect_low;                                                       \
    })

#endif
