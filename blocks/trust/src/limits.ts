/** The maximum size of a root file, in bytes. It has room for a few hundred keys. */
// Limit: `root.json`. Beyond it: `METADATA_TOO_LARGE`.
export const MAX_ROOT_BYTES: number = 512 * 1024

/** The maximum size of a timestamp file, in bytes. No other file states its length, so this is its only limit. */
// Limit: `timestamp.json`. Beyond it: `METADATA_TOO_LARGE`.
export const MAX_TIMESTAMP_BYTES: number = 64 * 1024

/** The maximum size of a snapshot file, in bytes. It has room for about 20,000 roles. */
// Limit: snapshot. Beyond it: `METADATA_TOO_LARGE`.
export const MAX_SNAPSHOT_BYTES: number = 4 * 1024 * 1024

/** The maximum size of one role's targets file, in bytes. It has room for about 50,000 targets. */
// Limit: targets of one role. Allowed: `MAX_TARGETS_BYTES`, some 50,000 jobs. Beyond it: `METADATA_TOO_LARGE`.
export const MAX_TARGETS_BYTES: number = 16 * 1024 * 1024

/** The maximum number of new root versions that one refresh verifies. A node that has missed more refreshes again. */
export const MAX_ROOT_STEPS = 256

/**
 * The maximum number of delegations in one repository. A role counts once for each role that delegates to it. Each
 * delegation costs a file and a few signature checks.
 */
// Limit: delegations. Beyond it: `METADATA_TOO_LARGE`.
export const MAX_DELEGATIONS = 1024

/** The maximum number of keys of one role. Each key may cost a signature check. */
export const MAX_ROLE_KEYS = 64

/** The maximum nesting depth of the JSON in metadata. The formats themselves need seven levels. */
export const MAX_DEPTH = 32

/** How far the clock may go back between two checks, in milliseconds. It allows for corrections by a time service. */
export const CLOCK_TOLERANCE_MS: number = 5 * 60 * 1000
