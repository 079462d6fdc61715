/* Topic matching: a trie over the words of the binding keys. `*` is one word, `#` none or more, an empty key has no
 * word.
 *
 * A match walks all ways through the trie at once: after each word of the key it holds the set of nodes that are
 * reached, each once. So its cost is bounded by the words of the key times the nodes met, whatever patterns a client
 * binds; one way after the other would be exponential for `#.a.#.a.#.a...`. Source: AMQP 0-9-1 section 3.1.3.3;
 * RabbitMQ for the empty key. */
#include "base/split.h"
#include "router/topology_internal.h"

struct topic_node {
    struct slice word; /* owned; "*" and "#" among them */
    struct map_str children;
    struct binding_record *bindings; /* chained by same_key, the youngest first */
    uint64_t step;                   /* the step of a match that reached it last */
};

struct topic_set {
    struct topic_node **nodes;
    size_t count, capacity;
};

struct topic_index {
    struct topic_node root;
    struct topic_set now, next; /* of the match under way; kept for the next one */
    uint64_t step;
};

/* Takes the next word off `rest`; false when nothing is left. */
static bool next_word(struct slice *rest, struct slice *word)
{
    if (!rest->data) return false;
    const uint8_t *dot = rest->size ? memchr(rest->data, '.', rest->size) : NULL;
    if (dot) {
        *word = slice_of(rest->data, (size_t)(dot - rest->data));
        *rest = slice_of(dot + 1, rest->size - word->size - 1);
    } else {
        *word = *rest;
        *rest = (struct slice){0};
    }
    return true;
}

static struct slice words_of(struct slice key)
{
    return key.size ? key : (struct slice){0};
}

/* --- the trie --- */

static struct topic_node *child(struct topic_node *node, struct slice word)
{
    struct topic_node *found = map_str_get(&node->children, word);
    if (found) return found;
    found = mem_zalloc(sizeof *found);
    found->word = slice_keep(word);
    map_str_guard(&found->children);
    map_str_set(&node->children, found->word, found);
    return found;
}

void topic_insert(struct topic_index **index, struct binding_record *b)
{
    if (!*index) {
        *index = mem_zalloc(sizeof **index);
        map_str_guard(&(*index)->root.children);
    }
    struct topic_node *node = &(*index)->root;
    struct slice rest = words_of(b->routing_key), word;
    while (next_word(&rest, &word)) node = child(node, word);
    same_key_insert(b, NULL, node->bindings);
    node->bindings = b;
}

/* True: the node became empty. */
static bool remove_below(struct topic_node *node, struct slice rest, struct binding_record *b)
{
    struct slice word;
    if (next_word(&rest, &word)) {
        struct topic_node *next = map_str_get(&node->children, word);
        if (remove_below(next, rest, b)) {
            map_str_remove(&node->children, next->word);
            map_str_close(&next->children);
            slice_drop(next->word);
            mem_free(next);
        }
    } else {
        if (node->bindings == b) node->bindings = b->same_key;
        same_key_remove(b);
    }
    return !node->bindings && !node->children.count;
}

void topic_remove(struct topic_index **index, struct binding_record *b)
{
    if (!remove_below(&(*index)->root, words_of(b->routing_key), b)) return;
    topic_free(*index);
    *index = NULL;
}

static void free_below(struct topic_node *node)
{
    size_t at = 0;
    struct topic_node *next;
    while ((next = map_str_next(&node->children, &at, NULL))) {
        free_below(next);
        slice_drop(next->word);
        mem_free(next);
    }
    map_str_close(&node->children);
}

void topic_free(struct topic_index *index)
{
    if (!index) return;
    free_below(&index->root);
    mem_free(index->now.nodes);
    mem_free(index->next.nodes);
    mem_free(index);
}

/* --- matching --- */

/* Adds a node to the set of this step, and the `#` behind it: that may take no word at all. */
static void reach(struct topic_set *set, uint64_t step, struct topic_node *node)
{
    for (; node && node->step != step; node = map_str_get(&node->children, slice_str("#"))) {
        node->step = step;
        set->nodes = mem_grow(set->nodes, &set->capacity, set->count + 1, sizeof *set->nodes);
        set->nodes[set->count++] = node;
    }
}

/* Returns the node that has exactly these words after `node`, or NULL. */
static struct topic_node *below(struct topic_node *node, struct slice words)
{
    struct slice word;
    while (node && next_word(&words, &word)) node = map_str_get(&node->children, word);
    return node;
}

static void begin_match(struct topic_index *index)
{
    index->now.count = 0;
    reach(&index->now, ++index->step, &index->root);
}

/* Goes on by one or more words, which a single `*` takes together. */
static void take_words(struct topic_index *index, struct slice words)
{
    struct topic_set now = index->now, *next = &index->next;
    next->count = 0;
    index->step++;
    for (size_t i = 0; i < now.count; i++) {
        struct topic_node *node = now.nodes[i];
        if (slice_is(node->word, "#")) reach(next, index->step, node); /* it takes these words too */
        reach(next, index->step, map_str_get(&node->children, slice_str("*")));
        reach(next, index->step, below(node, words));
    }
    index->now = *next;
    *next = now;
}

static void end_match(const struct topic_index *index, void (*each)(void *arg, struct binding_record *b), void *arg)
{
    for (size_t i = 0; i < index->now.count; i++)
        if (index->now.nodes[i]->bindings) each(arg, index->now.nodes[i]->bindings);
}

void topic_match(struct topic_index *index, struct slice key, void (*each)(void *arg, struct binding_record *b),
                 void *arg)
{
    if (!index) return;
    struct slice rest = words_of(key), word;
    begin_match(index);
    while (index->now.count && next_word(&rest, &word)) take_words(index, word);
    end_match(index, each, arg);
}

static size_t count_of(struct slice text, uint8_t letter)
{
    size_t count = 0;
    for (size_t i = 0; i < text.size; i++) count += text.data[i] == letter;
    return count;
}

void topic_match_levels(struct topic_index *index, struct slice key, struct slice topic,
                        void (*each)(void *arg, struct binding_record *b), void *arg)
{
    size_t separators = count_of(key, '.'), slashes = count_of(topic, '/'), dots = count_of(topic, '.');
    if (!index || separators <= slashes || separators > slashes + dots) return;
    size_t escaped = slashes + dots - separators; /* A key can lack the topic's first dots, as with mqtt.sparkplug. */
    begin_match(index);
    while (index->now.count && topic.data) {
        struct slice words = split_next(&key, '.');
        for (size_t left = count_of(split_next(&topic, '/'), '.'); left > 0; left--) {
            if (escaped) escaped--;
            else words.size += 1 + split_next(&key, '.').size;
        }
        take_words(index, words);
    }
    end_match(index, each, arg);
}
