import { existsSync } from 'node:fs'
import { open } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { systemFiles } from '@leastwise/identity/node'

/** Says that a node has verified what operators have signed. It lies apart from what the trust has seen, whose loss is noticed by that. */
export interface TrustMark {
  readonly isSet: () => boolean
  /** Durable when it resolves. */
  readonly set: () => Promise<void>
}

/** The mark of a node in its data directory. */
export function trustMarkIn(dataDirectory: string): TrustMark {
  const path = join(dataDirectory, 'trust-begun')
  return {
    isSet: () => existsSync(path),
    set: async () => {
      const file = await open(path, 'a', 0o600)
      await file.close()
      await systemFiles.syncDirectory(dirname(path))
    },
  }
}
