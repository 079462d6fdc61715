"""Paho: publishes numbered messages with QoS 1 and 2 to itself until standard input ends, and resumes its session after errors.

Usage: paho_client.py PORT CLIENT_ID. Prints "progress" after every 50 deliveries. At the end it prints "done" and a JSON object
that lists the acknowledged messages that never arrived, and the QoS 2 messages that arrived more than once.
"""

import collections
import json
import sys
import threading
import time

from paho.mqtt import client as paho

port, name = int(sys.argv[1]), sys.argv[2]
WINDOW = 20
unacknowledged, sent, arrivals, subscribed = set(), [], collections.Counter(), []
accepted = threading.Event()    # The broker has accepted the current connection.


class Client(paho.Client):
    def reconnect(self):
        """If two attempts to reconnect fail in a row, Paho 1.6 forgets that it has received PUBREC. It then repeats PUBLISH
        instead of PUBREL, which duplicates the message at any broker."""
        for message in self._out_messages.values():
            if message.state == paho.mqtt_ms_resend_pubrel:
                message.state = paho.mqtt_ms_wait_for_pubcomp
        return super().reconnect()


def on_connect(_client, _data, _flags, code):
    if code == 0:
        accepted.set()
        if not subscribed:
            client.subscribe(f"{name}/#", 2)


def on_message(_client, _data, message):
    arrivals[message.topic] += 1
    if len(arrivals) % 50 == 0:
        print("progress", flush=True)


def publish(topic, qos):
    sent.append(topic)
    unacknowledged.add(client.publish(topic, b"x", qos).mid)


def turn():
    """The network loop runs in this thread, so callbacks cannot race with publish()."""
    if client.loop(0.004) != paho.MQTT_ERR_SUCCESS:
        time.sleep(0.05)
        try:
            client.reconnect()
        except OSError:
            pass
        accepted.clear()


client = Client(name, clean_session=False, protocol=paho.MQTTv311)
client.username_pw_set("guest", "guest")
client.max_inflight_messages_set(0)
client.on_message = on_message
client.on_connect = on_connect
client.on_subscribe = lambda *_: subscribed.append(True)
client.on_publish = lambda _client, _data, mid: unacknowledged.discard(mid)
client.connect_async("127.0.0.1", port, keepalive=30)

stdin, due = threading.Thread(target=sys.stdin.read), 0.0
stdin.start()
while stdin.is_alive() or unacknowledged:
    turn()
    if stdin.is_alive() and subscribed and accepted.is_set() and len(unacknowledged) < WINDOW and time.monotonic() > due:
        qos, due = 1 + len(sent) % 2, time.monotonic() + 0.004
        publish(f"{name}/{qos}/{len(sent)}", qos)
while not accepted.is_set():
    turn()
publish(f"{name}/2/last", 2)    # The session has one queue, so everything else arrives before this.
while not arrivals[sent[-1]]:
    turn()
client.disconnect()
print("done", json.dumps({"lost": [topic for topic in sent if not arrivals[topic]],
                          "duplicated": [topic for topic in sent if "/2/" in topic and arrivals[topic] > 1]}), flush=True)
