/**
 * The longest CSR, in bytes of PEM. It fits the 8 KiB of DER that `parseCsr` accepts. A P-256 request has about 400
 * bytes, and an RSA-4096 request with many names has under 4 KiB.
 */
export const MAX_CSR_BYTES = 12_288

/** The largest size of the TLS information in a node's description, in bytes. */
export const MAX_NODE_TLS_INFO_BYTES = 65_536

/** The maximum length of a join token, in characters. Docker's tokens have 85 or 87 characters. */
// Limit: join token. Allowed: `MAX_TOKEN_CHARS` characters. Beyond it: `JOIN_TOKEN_REJECTED`.
export const MAX_TOKEN_CHARS = 256

/** The longest signature in a recovery request, in bytes. A P-384 signature has at most 104. */
export const MAX_SIGNATURE_BYTES = 1024

/** The longest challenge in a recovery request, in bytes. Leastwise managers send 40 bytes. */
export const MAX_CHALLENGE_BYTES = 256

/** The longest certificate chain and the longest key links in a recovery request, in bytes. */
export const MAX_RECOVERY_EVIDENCE_BYTES = 32_768

/** The size of the signed eviction lists that a node offers to a restored manager, in bytes. */
// Limit: signed lists of evictions that a node keeps for a restore. Beyond it: the oldest are dropped.
export const MAX_OFFERED_LIST_BYTES = 1_048_576

/**
 * The maximum length of the id of a node, session, task, secret or service, in characters. Docker's ids have 25
 * characters. The id of a secret that is bound to a task is twice as long.
 */
// Limit: id. Allowed: `MAX_ID_CHARS` characters. Beyond it: `REQUEST_MALFORMED`.
export const MAX_ID_CHARS = 128

/** Longest name, message, label or other short text, in characters. */
// Limit: name, message or label. Allowed: `MAX_TEXT_CHARS` characters. Beyond it: `REQUEST_MALFORMED`.
export const MAX_TEXT_CHARS = 4096

/**
 * The maximum number of labels or plugins in a node's description. The size limit of a message alone would allow a
 * hundred thousand entries.
 */
export const MAX_DESCRIPTION_ITEMS = 1024

/**
 * The largest number of status updates in one message. Docker's engine sends all pending updates in one call, but has
 * far fewer pending updates than this.
 */
export const MAX_STATUS_UPDATES = 10_000

/** The maximum number of secret reports in one message. The agent never sends more at once. */
// Limit: reports on secrets in a message. Beyond it: `REQUEST_MALFORMED`.
export const MAX_SECRET_REPORTS = 1000

/**
 * The maximum number of names in a node's request for secrets. One request becomes one entry of the manager's state
 * log.
 */
// Limit: names in a request for secrets. Beyond it: `REQUEST_MALFORMED`.
export const MAX_REQUESTED_SECRETS = 100

/** The maximum number of managers in a session message. Real clusters have far fewer. */
// Limit: managers in a message. Beyond it: `MESSAGE_MALFORMED`.
export const MAX_MANAGERS = 128

/**
 * The maximum number of network keys in a session message. Normally there are three keys for each of two subsystems.
 */
export const MAX_NETWORK_KEYS = 64

/** The largest message that a manager reads, in bytes. The status updates of ten thousand tasks fit into it. */
// Limit: message to a manager. Beyond it: the call fails.
export const MAX_REQUEST_BYTES = 4_194_304

/**
 * The largest message that an agent reads from a manager of its cluster, in bytes. Docker's agents have the same limit,
 * because their managers send all of a node's assignments in one message.
 */
// Limit: message to a node. Allowed: 2 GiB. Beyond it: the call fails.
export const MAX_ANSWER_BYTES = 2_147_483_647

/**
 * The largest part of signed metadata that a node reads, in bytes. The node does not trust the manager with this data.
 * Leastwise managers send parts of half this size.
 */
export const MAX_METADATA_PART_BYTES = 131_072

/**
 * The largest answer that a node reads before the manager is verified, in bytes. Such an answer holds only a trust
 * bundle.
 */
// Limit: answer before the node has verified the manager. Beyond it: the call fails.
export const MAX_BOOTSTRAP_ANSWER_BYTES = 131_072
