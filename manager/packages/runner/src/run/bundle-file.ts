import type { JoinedNode, TaskFileValues } from '@leastwise/agent'
import { Secret } from '@leastwise/secrets/secret.ts'

/** The CA certificates that verify services, as a file. */
export interface BundleFile extends TaskFileValues {
  /** Calls `onChange` when the certificates have changed, until the signal aborts. */
  readonly follow: (onChange: () => void, signal: AbortSignal) => Promise<void>
}

/** @throws `MANAGER_UNREACHABLE`, `MANAGER_TOO_OLD`, `IDENTITY_NOT_CONFIGURED` */
export async function openBundleFile(identities: JoinedNode['identities'], id: string): Promise<BundleFile> {
  let current = { text: (await identities.bundle()).ca, version: 1 }
  return {
    versions: () => new Map([[id, current.version]]),
    reader: { read: async () => await Promise.resolve(new Secret(new TextEncoder().encode(current.text))) },
    follow: async (onChange, signal) => {
      for await (const { ca } of identities.bundles(signal)) {
        if (ca === current.text) continue
        current = { text: ca, version: current.version + 1 }
        onChange()
      }
    },
  }
}
