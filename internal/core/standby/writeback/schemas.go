package writeback

// SchemasTopic is the customary name of a schema registry's topic. A registry that starts without its tail gives the ids
// in that to other schemas, so the two clusters' records must not be combined.
const SchemasTopic = "_schemas"
