"""A Celery application that knows nothing about rate limits. Run as a program, it sends the given number of tasks."""

import os
import sys
import time

from celery import Celery

app = Celery("celery_mail")


def send_mail(number: int) -> None:
    with open(os.environ["MAIL_LOG"], "a", encoding="utf-8") as log:
        log.write(f"{number} {time.monotonic()}\n")


task = app.task(name="send_mail")(send_mail)

if __name__ == "__main__":
    for each in range(int(sys.argv[1])):
        task.delay(each)
