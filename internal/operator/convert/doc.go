// Package convert turns a cluster into Apache Kafka on the same machines, without copying records.
//
// A Cluster, in the command's process, takes every Node through the same steps:
//
//   - check finds whatever would not convert exactly, and changes nothing.
//   - pause stops writes and waits until the followers have every record.
//   - stop closes the broker and lists its logs. They must be equal on all replicas, and the metadata on all
//     nodes. Kafka then has nothing to truncate, and so changes no file that it shares with Tidemark.
//   - prepare writes Kafka's directories under a temporary name, and then a mark that keeps Tidemark from starting.
//   - commit gives the directories their final name, once every node has its mark.
//
// Nothing is stored before the mark, so a node that dies earlier starts as usual. One that starts with a mark
// serves only these steps. Going back is the reverse: inspect, retract and resume.
//
// A drill needs no pause and no mark, because its topics are a fork and Kafka gets another cluster id.
package convert
