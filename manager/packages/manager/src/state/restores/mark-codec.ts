/**
 * A mark is a fact with a time that only grows. It is stored as the text `subject` of the event `restore-checked`.
 * Only this file knows the texts, and they must not change.
 */
export type Mark =
  /** The beginning and the end of the time that the last announced restore has lost. */
  | { readonly kind: 'lost from' | 'lost until' }
  /** An earlier restore or detected rollback of this log. The mark has the time of the next one. */
  | { readonly kind: 'epoch'; readonly restoredAt: number }
  /** An operator has checked the restore. */
  | { readonly kind: 'dismissed' }
  /** The node has been compared with the restored log. */
  | { readonly kind: 'node'; readonly nodeId: string }
  /** The service was removed after the restore, so its reported copies are not adopted. */
  | { readonly kind: 'service'; readonly name: string }
  /** Nodes have reported the removal of this id. */
  | { readonly kind: 'reported'; readonly nodeId: string }
  /** The manager has acted on such a report. */
  | { readonly kind: 'suspended'; readonly nodeId: string }
  /** No node may keep a value of this secret. */
  | { readonly kind: 'removed'; readonly secretId: string }
  /** The grantee may not keep a value of this name, which is in lower case. `from` is `all`, or the key of a grantee. */
  | { readonly kind: 'revoked'; readonly name: string; readonly from: string }
  /** Renewals keep this key of a manager. */
  | { readonly kind: 'pinned'; readonly fingerprint: string }
  /** Drops each passing mark up to its time. A snapshot of release 0.5 or 0.6 still has those marks. */
  | { readonly kind: 'pruned' }

export function encodeMark(mark: Mark): string {
  switch (mark.kind) {
    case 'dismissed':
    case 'lost from':
    case 'lost until':
    case 'pruned':
      return mark.kind
    case 'epoch':
      return `epoch ${mark.restoredAt}`
    case 'node':
    case 'reported':
    case 'suspended':
      return `${mark.kind} ${mark.nodeId}`
    case 'service':
      return `service ${mark.name}`
    case 'removed':
      return `removed ${mark.secretId}`
    case 'revoked':
      return `revoked ${mark.name} ${mark.from}`
    case 'pinned':
      return `pinned ${mark.fingerprint}`
  }
}

function splitAtSpace(text: string): readonly [string, string] {
  const at = text.indexOf(' ')
  return at === -1 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

/** Returns null for the subject of a later release. */
export function decodeMark(subject: string): Mark | null {
  if (subject === 'dismissed' || subject === 'lost from' || subject === 'lost until' || subject === 'pruned')
    return { kind: subject }
  const [kind, rest] = splitAtSpace(subject)
  switch (kind) {
    case 'epoch':
      return { kind, restoredAt: Number(rest) }
    case 'node':
    case 'reported':
    case 'suspended':
      return { kind, nodeId: rest }
    case 'service':
      return { kind, name: rest }
    case 'removed':
      return { kind, secretId: rest }
    case 'revoked': {
      const [name, from] = splitAtSpace(rest)
      return { kind, name, from }
    }
    case 'pinned':
      return { kind, fingerprint: rest }
    default:
      return null
  }
}

const PASSING_KINDS: ReadonlySet<unknown> = new Set<Mark['kind']>([
  'epoch',
  'removed',
  'reported',
  'revoked',
  'suspended',
])

/** Whether a mark is needed only for a limited time. */
export const isPassingMark = (mark: Mark | null): boolean => PASSING_KINDS.has(mark?.kind)
