/* The routes that browse, search, act on and trace messages (docs/reference/message-api.md). Thread: the request's. */
#ifndef WARREN_NODE_HTTP_INSPECT_INSPECT_H
#define WARREN_NODE_HTTP_INSPECT_INSPECT_H

#include "node/http/request/request.h"

struct message_filter;

/* Searches the queue in the path, or else the whole vhost. */
void api_messages_search(struct request *r, struct answer *a);
void api_messages_act(struct request *r, struct answer *a);
void api_messages_trace(struct request *r, struct answer *a);
void api_delayed_act(struct request *r, struct answer *a);

/* Checks an object that may have only the filter keys of a search. Returns false if it has answered the request. */
bool search_check_filter(const struct request *r, json_t *object, struct answer *a);
/* Reads those keys. The filter borrows from `object`, and from `headers`, which the caller closes. */
void search_read_filter(const json_t *object, struct buf *headers, struct message_filter *filter);

/* MQTT's sessions and retained messages (docs/reference/http-api.md). */
request_handler api_mqtt_sessions_list, api_mqtt_session_import, api_mqtt_session_delete;
request_handler api_mqtt_retained_list, api_mqtt_retained_delete;
/* Kafka's consumer groups. */
request_handler api_kafka_groups_list, api_kafka_group_get, api_kafka_group_delete, api_kafka_offsets_put;
request_handler api_kafka_offsets_reset;
/* Kafka's transactions. */
request_handler api_kafka_transactions_list, api_kafka_transaction_abort;
/* Kafka's topics. */
request_handler api_kafka_topics_list, api_kafka_topic_get, api_kafka_partitions_list, api_kafka_records_list;

/* Does the work that another node has asked for. Returns a new reply, or NULL if it is not this node's work. */
json_t *inspect_of_question(struct http *h, struct slice text);

#endif
