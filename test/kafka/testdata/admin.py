"""Makes admin calls with fresh librdkafka clients, and fails if one does.

Usage: python3 admin.py TOPIC-PREFIX BOOTSTRAP [CA-FILE]
"""

import sys

from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions, NewTopic

prefix, bootstrap, *ca = sys.argv[1:]
config = {"bootstrap.servers": bootstrap}
if ca:
    config |= {"security.protocol": "SASL_SSL", "ssl.ca.location": ca[0],
               "sasl.mechanism": "PLAIN", "sasl.username": "admin", "sasl.password": "pw"}

for n in range(8):
    admin, topic = AdminClient(config), f"{prefix}rdkafka-{len(ca)}-{n}"
    admin.create_topics([NewTopic(topic, 2, 1)])[topic].result()
    admin.create_partitions([NewPartitions(topic, 3)])[topic].result()
    admin.describe_cluster().result()
    groups = admin.list_consumer_groups().result()
    assert not groups.errors and [g.group_id for g in groups.valid].count("lagging") == 1, vars(groups)
    brokers = admin.list_topics().brokers
    for resource in [ConfigResource("topic", prefix + "moved"), *(ConfigResource("broker", str(b)) for b in brokers)]:
        admin.describe_configs([resource])[resource].result()
    admin.delete_topics([topic])[topic].result()
