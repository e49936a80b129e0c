import { copyWithKeys } from '@leastwise/base'
import type { RootAnswer } from '../answers/ca.ts'
import { type Abortable, type OperationCaller, type Place, type Reading, readFirstPart } from '../calls/caller.ts'
import type { CallOperation, NoFields, ReadOperation, StreamOperation } from '../calls/operation.ts'
import { checkArgument, hasExpectedType } from '../system/options/options.ts'

/** Options of a root rotation. */
export interface RootRotation {
  /**
   * Set this option if the old root's private key was exposed. Connections that use the old root are then closed as
   * soon as that root is no longer trusted. Without this option, those connections may finish their open requests.
   */
  readonly exposed?: boolean
  /**
   * Removes the nodes that have not renewed their certificates after this time. Without this option, the rotation waits
   * for those nodes.
   */
  readonly evictAfterMs?: number
  /** How long join tokens of the old root still work. The default is one day. */
  readonly tokenOverlapMs?: number
  /**
   * Your own root certificate, or an intermediate and its root, in PEM. By default the cluster creates a root. A new
   * root must differ from the old root in name, key and key identifier. The new root must also be valid for longer than
   * the nodes' certificates.
   */
  readonly certificates?: string
  /** The private key for `certificates`, in PEM or DER. Omit this option if an external CA has the key. */
  readonly privateKey?: string | Uint8Array
}

export const rotateRoot: CallOperation<
  Omit<RootRotation, 'privateKey'> & { readonly privateKey?: Uint8Array },
  RootAnswer
> = {
  path: 'root/rotate',
  form: 'call',
  needs: 'all',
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
  needs: 'read',
  method: 'root.status',
  fields: {},
}

export const abortRootRotation: CallOperation<NoFields, RootAnswer> = {
  path: 'root/abort',
  form: 'call',
  needs: 'all',
  method: 'root.abort',
  fields: {},
}

export const awaitRootRotation: StreamOperation<NoFields, RootAnswer> = {
  path: 'root/wait',
  form: 'stream',
  needs: 'read',
  method: 'root.rotated',
  fields: {},
}

/** The calls that replace the root of the cluster. */
export interface RootMethods<Where extends Place = 'here'> {
  /**
   * Starts to replace the root certificate. Nodes renew their certificates automatically.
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
   * more. The call resolves at once if no rotation is in progress. Operators need new identities afterwards.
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

/** Converts the private key in the options to DER. The conversion code loads on demand. */
async function convertRootKeyOptionToDer(
  options: RootRotation,
): Promise<Parameters<NonNullable<typeof rotateRoot.validate>>[0]> {
  if (!hasExpectedType(options, 'an object') || !('privateKey' in options))
    return options as Omit<RootRotation, 'privateKey'>
  checkArgument('root.rotate', 'privateKey', options.privateKey, 'a string or bytes')
  const { parsePrivateKeyFile } = await import('../system/files/private-key.ts')
  return { ...options, privateKey: parsePrivateKeyFile(Buffer.from(options.privateKey), 'privateKey of root.rotate') }
}

export const createRootMethods = <Where extends Place>({
  call,
  read,
  follow,
}: OperationCaller<Where>): RootMethods<Where> => ({
  rotate: async (options = {}) => {
    const [own, wipe] = copyWithKeys(options)
    return await call(rotateRoot, {}, await convertRootKeyOptionToDer(own).finally(wipe))
  },
  rotated: async (options) => await readFirstPart(follow(awaitRootRotation, {}, options)),
  status: () => read(readRootStatus, {}),
  abort: async () => await call(abortRootRotation, {}),
})
