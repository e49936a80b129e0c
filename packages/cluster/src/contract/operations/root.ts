import { checkArgument, hasExpectedType } from '../../system/options.ts'
import type { RootAnswer } from '../answers/ca.ts'
import { type Abortable, type OperationCaller, type Place, type Reading, readFirstPart } from '../caller.ts'
import type { CallOperation, NoFields, ReadOperation, StreamOperation } from '../operation.ts'

/** Options of a root rotation. */
export interface RootRotation {
  /**
   * Set this if others know the key of the old root. When the old root stops being trusted, its connections are then
   * closed at once instead of drained. Managers and nodes of release 0.2 close them in every rotation.
   */
  readonly exposed?: boolean
  /** Removes the nodes that have not renewed after this time. Without it, the rotation waits for them. */
  readonly evictAfterMs?: number
  /** How long join tokens of the old root still work. One day unless given. */
  readonly tokenOverlapMs?: number
  /**
   * PEM of a root of your own, or of an intermediate and its root. The cluster makes a root unless given. A new root
   * needs a name, key and key identifier of its own, and must live longer than the nodes' certificates.
   */
  readonly certificates?: string
  /** PEM or DER of the key of `certificates`. Leave it out if an external CA has the key. */
  readonly privateKey?: string | Uint8Array
}

export const rotateRoot: CallOperation<
  Omit<RootRotation, 'privateKey'> & { readonly privateKey?: Uint8Array },
  RootAnswer
> = {
  path: 'root/rotate',
  form: 'call',
  method: 'root.rotate',
  refusesUndefined: true,
  fields: {
    exposed: {
      kind: 'boolean',
      optional: true,
      flag: '--exposed',
      help: 'the key of the old root is known to others: cut its connections when it leaves',
    },
    evictAfterMs: {
      kind: 'duration',
      optional: true,
      flag: '--evict-after 7d',
      help: 'remove nodes that have not renewed by then; without it they are waited for',
    },
    tokenOverlapMs: {
      kind: 'duration',
      optional: true,
      flag: '--token-overlap 1d',
      help: 'how long join tokens of the old root still work',
    },
    certificates: { kind: 'pem', optional: true, flag: '--ca-cert FILE', help: 'a root of your own' },
    privateKey: { kind: 'key', optional: true, flag: '--ca-key FILE', help: 'its key' },
  },
}

export const readRootStatus: ReadOperation<NoFields, RootAnswer> = {
  path: 'root/status',
  form: 'read',
  method: 'root.status',
  fields: {},
}

export const abortRootRotation: CallOperation<NoFields, RootAnswer> = {
  path: 'root/abort',
  form: 'call',
  method: 'root.abort',
  fields: {},
}

export const awaitRootRotation: StreamOperation<NoFields, RootAnswer> = {
  path: 'root/wait',
  form: 'stream',
  method: 'root.rotated',
  fields: {},
}

/** The calls that replace the root of the cluster. */
export interface RootMethods<Where extends Place = 'here'> {
  /**
   * Begins to replace the root. Nodes renew by themselves.
   *
   * @example
   * ```ts
   * const before = manager.ca.info().fingerprint
   * await manager.root.rotate()
   * await manager.root.rotated()
   * assert.notEqual(manager.ca.info().fingerprint, before)
   * ```
   */
  readonly rotate: (options?: RootRotation) => Promise<RootAnswer>
  /**
   * Resolves at the phase `finishing`: all nodes have certificates of the new root, and the old root is not trusted any
   * more. It resolves at once if no rotation is under way. Operators need new identities afterwards.
   *
   * @throws ClusterError `ROTATION_STOPPED` if the rotation is aborted.
   */
  readonly rotated: (options?: Abortable) => Promise<RootAnswer>
  /** Reports the progress of the rotation, and what blocks it. */
  readonly status: () => Reading<Where, RootAnswer>
  /**
   * Aborts the rotation and returns to the old root. Nodes that have already renewed their certificates renew them
   * again.
   */
  readonly abort: () => Promise<RootAnswer>
}

/** Converts the key in the options to DER. The code for that loads on demand. */
async function convertKeyToDer(options: RootRotation): Promise<Parameters<NonNullable<typeof rotateRoot.validate>>[0]> {
  if (!hasExpectedType(options, 'an object') || !('privateKey' in options))
    return options as Omit<RootRotation, 'privateKey'>
  checkArgument('root.rotate', 'privateKey', options.privateKey, 'a string or bytes')
  const { parsePrivateKeyFile } = await import('../../system/private-key.ts')
  return { ...options, privateKey: parsePrivateKeyFile(Buffer.from(options.privateKey), 'privateKey of root.rotate') }
}

export const createRootCalls = <Where extends Place>({
  call,
  read,
  follow,
}: OperationCaller<Where>): RootMethods<Where> => ({
  rotate: async (options = {}) => await call(rotateRoot, {}, await convertKeyToDer(options)),
  rotated: async (options) => await readFirstPart(follow(awaitRootRotation, {}, options)),
  status: () => read(readRootStatus, {}),
  abort: async () => await call(abortRootRotation, {}),
})
