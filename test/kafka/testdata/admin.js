// Makes admin calls with fresh KafkaJS clients, and fails if one does.
// Usage: node admin.js TOPIC-PREFIX BOOTSTRAP [CA-FILE]
const { readFileSync } = require('node:fs');
const { Kafka, logLevel, ConfigResourceTypes } = require('kafkajs');

const [, , prefix, bootstrap, ca] = process.argv;
const security = ca && { ssl: { ca: readFileSync(ca) }, sasl: { mechanism: 'plain', username: 'admin', password: 'pw' } };

async function main() {
  for (let n = 0; n < 8; n++) {
    const admin = new Kafka({ brokers: [bootstrap], logLevel: logLevel.ERROR, ...security }).admin();
    const topic = `${prefix}js-${ca ? 'secured' : 'open'}-${n}`;
    await admin.connect();
    await admin.listTopics();
    await admin.describeCluster();
    const { groups } = await admin.listGroups();
    if (groups.filter((g) => g.groupId === 'lagging').length !== 1) throw new Error(`the groups are ${JSON.stringify(groups)}`);
    await admin.describeConfigs({ resources: [{ type: ConfigResourceTypes.TOPIC, name: `${prefix}moved` }] });
    await admin.createTopics({ topics: [{ topic, numPartitions: 2, replicationFactor: 1 }], waitForLeaders: false });
    await admin.createPartitions({ topicPartitions: [{ topic, count: 3 }] });
    await admin.disconnect();
  }
}

main().then(() => process.exit(0), (e) => { console.error(e); process.exit(1); });
