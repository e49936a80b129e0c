import type { OperationField } from '../calls/operation.ts'
import { ClusterError } from '../errors.ts'

/**
 * The labels of a node: values by keys. A node gets them from its join token, its join rule or an operator. A node
 * cannot set its own labels.
 */
export type NodeLabels = Readonly<Record<string, string>>

export const NO_LABELS: NodeLabels = Object.freeze({})

// Limit: key of a node's label. Allowed: 1 to 128 letters, digits and `_ . / -`, with a letter or digit first.
// Beyond it: `USAGE`.
const LABEL_KEY_PATTERN = /^[A-Za-z0-9][\w./-]{0,127}$/
// Limit: labels of a node. Beyond it: `USAGE`.
const MAX_NODE_LABELS = 32
/** With this limit, the labels of a node take about as much room as its certificate. */
// Limit: keys and values of a node's labels together. Beyond it: `USAGE`.
const MAX_NODE_LABELS_BYTES = 2048

/**
 * Validates labels, and returns a copy whose keys are sorted. Returns undefined if there are none.
 *
 * @throws ClusterError `USAGE`
 */
export function parseNodeLabels(labels: NodeLabels = NO_LABELS): NodeLabels | undefined {
  const entries = Object.entries(labels)
  const refuse = (message: string): never => {
    throw new ClusterError('USAGE', message)
  }
  if (entries.length > MAX_NODE_LABELS) refuse(`a node has at most ${MAX_NODE_LABELS} labels; leave some out`)
  if (Buffer.byteLength(entries.flat().join('')) > MAX_NODE_LABELS_BYTES)
    refuse(`the labels of a node have at most ${MAX_NODE_LABELS_BYTES} bytes together; shorten them`)
  for (const [key, value] of entries) {
    if (!LABEL_KEY_PATTERN.test(key))
      refuse('the key of a label has 1 to 128 letters, digits and _ . / -, with a letter or digit first; correct it')
    if (/\p{C}/u.test(value) || value.trim() !== value)
      refuse(`the value of the label ${key} has a control character, or a space at one end; remove it`)
  }
  return entries.length === 0 ? undefined : Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1)))
}

/** Whether a node has each of the wanted labels, with the same value. */
export const hasAllLabels = (labels: NodeLabels, wanted: NodeLabels): boolean =>
  Object.entries(wanted).every(([key, value]) => labels[key] === value)

export const formatLabels = (labels: NodeLabels = NO_LABELS): string =>
  Object.entries(labels)
    .map((pair) => pair.join('='))
    .join(',')

/** The field `labels` of a join token and of a join rule. */
export const JOIN_LABELS_FIELD = {
  kind: 'labels',
  optional: true,
  flag: '--label KEY=VALUE',
  help: 'a label of these nodes; may be repeated',
} as const satisfies OperationField

/** The field `nodeLabels` of a task and of a service. */
export const REQUIRED_LABELS_FIELD = {
  kind: 'labels',
  optional: true,
  flag: '--node-label KEY=VALUE',
  help: 'a label that the node must have; may be repeated',
} as const satisfies OperationField
