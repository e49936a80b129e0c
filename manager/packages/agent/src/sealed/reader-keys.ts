import { formatHex } from '@leastwise/base'
import { systemDigest } from '@leastwise/base/node/crypto.ts'
import type { SignedPolicy } from '@leastwise/peer/node-trust'
import type { Repository } from '@leastwise/trust'
import { openReaderKey, type ReaderKey } from '@leastwise/trust/node'
import type { SealedGrants } from '../secrets/granted/granted-values.ts'

/** The reader keys of a node's processes. They have one zone and one root, and differ while a key is being replaced. */
export interface ReaderKeys extends Pick<ReaderKey, 'verify'>, Pick<SealedGrants, 'addReaderKey'> {
  /** Whether the operators still list the key of the process that holds the session. */
  readonly isOwnListed: () => boolean
}

function isListed(key: ReaderKey, repository: Repository | null): boolean {
  try {
    if (repository !== null) key.check(repository)
    return repository !== null
  } catch {
    return false
  }
}

/** A node opens its values with any key of its processes that the operators list. */
export function createReaderKeys(own: ReaderKey, policy: SignedPolicy): ReaderKeys {
  const keys = new Set([own])
  const first = policy.repository()
  /** The digests of the keys that were listed when a process brought them. */
  const onceListed = new Set<string>()

  const checkNewKey = async (key: ReaderKey, digest: string): Promise<void> => {
    await policy.refresh()
    // That refresh may have begun before the key was added.
    if (policy.failure() === '' && !isListed(key, policy.repository())) await policy.refresh()
    const repository = policy.repository()
    // While the source is away, a key that was never seen may be new. It opens nothing until it is listed.
    const isKnown = policy.failure() === '' || onceListed.has(digest) || isListed(key, first)
    if (repository !== null && isKnown) key.check(repository)
  }
  return {
    isOwnListed: () => isListed(own, policy.repository()),
    verify: (repository, ...rest) =>
      ([...keys].find((key) => isListed(key, repository)) ?? own).verify(repository, ...rest),
    addReaderKey: async (bytes, { isNew, signal }) => {
      const [key, digest] = [await openReaderKey(bytes), formatHex(systemDigest.sha256(bytes))]
      if (isNew) await checkNewKey(key, digest)
      if (isListed(key, policy.repository())) onceListed.add(digest)
      if (signal.aborted) return
      keys.add(key)
      signal.addEventListener('abort', () => keys.delete(key))
    },
  }
}
