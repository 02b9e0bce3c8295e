package frozen

// PartitioningKind is the kind and the name of a control entry that says that some done rows are in another table for now.
const PartitioningKind = "partitioning"
