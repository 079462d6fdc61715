"""The intended differences, as rules. differences.md tells each with its reason, for people; the names are the same there.

A rule gets the two outcomes of a step, stream by stream, and gives them back with what is meant to differ made equal. `once_seen`
rules end the comparison of a conversation: what comes after such a step has another past.
"""

import re

from stream_theme import STREAMS

RULES = []
ONLY_FOR_3_10 = set()
RIGHT = re.compile(r"\b(configure|write|read) access to")
LABELS = ("x-queue-mode", "x-queue-type", "x-queue-version", "x-queue-master-locator")


def rule(function):
    RULES.append(function)
    return function


def rule_for_3_10(function):
    """A rule for what RabbitMQ itself has changed since, and which therefore must not hide a difference from 4.2."""
    ONLY_FOR_3_10.add(function)
    return rule(function)


def every_message(streams):
    for found in streams.values():
        for item in found if isinstance(found, list) else ():
            for part in item if isinstance(item, list) else (item,):
                if isinstance(part, dict) and "properties" in part:
                    yield part


@rule
def delivery_count_on_every_queue(step, rabbit, warren):
    """Warren counts deliveries on every queue; RabbitMQ's classic queues do not."""
    if any("x-delivery-count" in headers_of(message) for message in every_message(warren)):
        for message in [*every_message(warren), *every_message(rabbit)]:
            headers_of(message).pop("x-delivery-count", None)
            if not headers_of(message):
                message["properties"].pop("headers", None)


@rule_for_3_10
def last_death(step, rabbit, warren):
    """RabbitMQ 3.13 tells of the last death too; the one here is older."""
    for message in every_message(warren):
        for key in ("reason", "queue", "exchange"):
            headers_of(message).pop(f"x-last-death-{key}", None)


@rule
def words_instead_of_a_crash(step, rabbit, warren):
    """A method or a table that RabbitMQ's reader does not know makes it fall over: the client sees the end. Warren says why."""
    for stream, said in rabbit.items():
        heard = warren.get(stream)
        if said == [["http", {"status": 500}]] and heard and 400 <= heard[0][1]["status"] < 500:
            warren[stream] = said
        if said == [["eof", {}]] and heard and heard[0][0] == "connection.close" and heard[0][1]["reply_code"] >= 500:
            warren[stream] = said


@rule
def a_crash_of_rabbitmq(step, rabbit, warren):
    """INTERNAL_ERROR is how RabbitMQ says that one of its processes has fallen over. Warren refuses in words, or does what was asked."""
    for stream, said in rabbit.items():
        if stream.endswith(" replies") and said[0][0] == "connection.close" and said[0][1]["reply_code"] == 541:
            warren.clear()
            warren.update(rabbit)
            return


@rule
def content_that_a_client_cannot_send(step, rabbit, warren):
    """RabbitMQ waits for the content of basic.deliver, basic.return and basic.get-ok before it refuses them."""
    if any(f" {name}" in step for name in ("basic.deliver", "basic.return", "basic.get-ok")) and not rabbit:
        warren.clear()


@rule
def labels_may_change(step, rabbit, warren):
    """Arguments that change nothing in Warren may be others when a queue is declared again."""
    for stream, said in rabbit.items():
        text = said[0][1].get("reply_text", "") if stream.endswith("replies") and said else ""
        if any(f"inequivalent arg '{key}'" in text for key in LABELS):
            heard = warren.get(stream)
            if not heard or heard[0][0] == "queue.declare-ok" or "inequivalent arg" in heard[0][1].get("reply_text", ""):
                warren[stream] = said


@rule
def conditions_protect_more(step, rabbit, warren):
    """RabbitMQ's if-empty overlooks unacknowledged messages, and its if-unused the readers of a stream."""
    ending = "not empty" if " if-empty" in step else "in use" if any(f'queue="{name}" if-unused' in step for name in STREAMS) else None
    texts = [fields.get("reply_text", "") for stream, heard in warren.items() if stream.endswith(" replies") for _, fields in heard]
    if " queue.delete " in step and ending and any(text.endswith(ending) for text in texts) and "channel.close" not in str(rabbit):
        warren.clear()
        warren.update(rabbit)


@rule_for_3_10
def copies_to_topics(step, rabbit, warren):
    """Since 4.0.3 RabbitMQ asks for topic rights of CC's and BCC's keys as well; the one here is older."""
    texts = [str(fields) for stream, heard in warren.items() if stream.endswith(" replies") for _, fields in heard]
    if "CC=[" in step and any("write access to topic" in text for text in texts):
        warren.clear()
        warren.update(rabbit)


@rule_for_3_10
def which_right_is_missing(step, rabbit, warren):
    """Since 3.11 RabbitMQ says which right it was; the one here is older."""
    for stream, heard in warren.items():
        for _, fields in heard if stream.endswith(" replies") else ():
            if isinstance(fields, dict) and fields.get("reply_text", "").startswith("ACCESS_REFUSED - "):
                fields["reply_text"] = RIGHT.sub("access to", fields["reply_text"])


@rule_for_3_10
def words_of_newer_streams(step, rabbit, warren):
    """RabbitMQ 4 says "stream queue 'q'" where the one here says "stream queues queue 'q'"."""
    for stream, said in rabbit.items():
        for _, fields in said if stream.endswith(" replies") else ():
            text = fields.get("reply_text", "") if isinstance(fields, dict) else ""
            if "automatic acknowledgement" in text:
                fields["reply_text"] = text.replace("stream queues queue", "stream queue")
            elif "consumer prefetch count" in text:
                fields["reply_text"] = text.replace("for 'queue", "for stream queue").removesuffix("'")


@rule_for_3_10
def rejected_messages_of_streams(step, rabbit, warren):
    """Since 3.11 a stream's reader may say nack and reject, which are then acks; the one here is older."""
    if any("basic.nack and basic.reject not supported by stream queues" in str(said) for said in rabbit.values()):
        warren.clear()
        warren.update(rabbit)


@rule
def late_counts_of_streams(step, rabbit, warren):
    """RabbitMQ counts the messages of a stream every few seconds, Warren when it is asked."""
    if not any(f'queue="{name}"' in step for name in STREAMS):
        return
    for stream, said in rabbit.items():
        heard = warren.get(stream)
        if heard and stream.endswith(" replies") and said[0][0] == heard[0][0] == "queue.declare-ok":
            heard[0][1]["message_count"] = said[0][1]["message_count"]


@rule
def properties_as_published(step, rabbit, warren):
    """RabbitMQ 4 rewrites an expiration without leading zeros or a sign, and adds a delivery mode to messages of streams."""
    for said, heard in pairs_of_messages(rabbit, warren):
        ours, theirs = heard["properties"], said["properties"]
        keep_spelling("expiration", theirs, ours)
        for their_death, our_death in zip(deaths_of(said), deaths_of(heard)):
            keep_spelling("original-expiration", their_death, our_death)
        if "x-stream-offset" in headers_of(heard) and "delivery_mode" not in ours and theirs.get("delivery_mode") == 1:
            del theirs["delivery_mode"]


@rule
def copies_of_dead_letters(step, rabbit, warren):
    """RabbitMQ 4 keeps the CC header of a dead letter whose routing keys it has replaced. Warren removes it, as 3.10 does."""
    for said, heard in pairs_of_messages(rabbit, warren):
        if "x-death" in headers_of(heard) and "CC" not in headers_of(heard):
            headers_of(said).pop("CC", None)


@rule
def queue_limit_first(step, rabbit, warren):
    """For a queue that is both invalid and beyond the limit, RabbitMQ 4 names the argument and Warren the limit."""
    for stream, said in rabbit.items():
        heard = warren.get(stream)
        if heard and "queue limit in vhost" in str(heard) and "PRECONDITION_FAILED - invalid " in str(said):
            warren[stream] = said


@rule_for_3_10
def refusals_of_3_10(step, rabbit, warren):
    """RabbitMQ 3.10 closes the connection for an unknown exchange type, and checks the type of x-cancel-on-ha-failover."""
    said, heard = str(rabbit), str(warren)
    is_unknown_type = "COMMAND_INVALID - unknown exchange type" in said and "PRECONDITION_FAILED - unknown exchange type" in heard
    if is_unknown_type or ("invalid arg 'x-cancel-on-ha-failover'" in said and "unacceptable_type" in said):
        warren.clear()
        warren.update(rabbit)


def keep_spelling(key, theirs, ours):
    if re.fullmatch(r"\+?\d+", ours.get(key, "")) and theirs.get(key) == str(int(ours[key])):
        theirs[key] = ours[key]


def deaths_of(message):
    return headers_of(message).get("x-death", [])


def pairs_of_messages(rabbit, warren):
    for stream in rabbit.keys() & warren.keys():
        yield from zip(every_message({stream: rabbit[stream]}), every_message({stream: warren[stream]}))


def headers_of(message):
    return message["properties"].get("headers") or {}


def equalised(step, rabbit, warren, is_older):
    """The names of the rules that have changed something."""
    used = []
    for apply in RULES:
        if apply in ONLY_FOR_3_10 and not is_older:
            continue
        before = repr((rabbit, warren))
        apply(step, rabbit, warren)
        if repr((rabbit, warren)) != before:
            used.append(apply.__name__)
    return used


# After these the two brokers hold different things: the rest of such a conversation is not compared.
ENDING = {"conditions_protect_more", "copies_to_topics", "labels_may_change", "a_crash_of_rabbitmq", "content_that_a_client_cannot_send",
          "rejected_messages_of_streams", "refusals_of_3_10"}
