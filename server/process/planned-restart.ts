// A restart that a node decides on by itself, and that nobody should take for a crash.

/** Ends a node's run on purpose, as for a forced recovery. Its directory records no crash. */
export class PlannedRestart extends Error {}

/** The last log line of a process that ends so. Its exit code is a failure's, to get it restarted. */
export const PLANNED_EXIT = 'exiting to restart on purpose'
