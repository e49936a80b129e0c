// An administrator's identity is open only during a call. That is too short for the work that a worker's identity does
// in the background. So each call renews the certificate if that is due.

import { X509Certificate } from 'node:crypto'
import { type OpenIdentity, openIdentity } from 'leastwise/identity/node'

export async function openAdminIdentity(url: string, token: string | undefined): Promise<OpenIdentity> {
  try {
    return await openIdentity({ directory: 'data/admin', waitForDirectoryMs: 30_000, url, token })
  } catch (error) {
    // Only a command renews the certificate, so it expires on a laptop that runs none for too long.
    const { code } = error as { code?: string }
    if (code !== 'IDENTITY_EXPIRED' || token) throw error
    const message =
      "this machine's certificate has expired; if the clock is right, " +
      "run `admin.ts token admin` on another administrator's machine, and set the result as JOIN_TOKEN; " +
      'if all administrators have expired, restart the server, and use its data/admin.token'
    throw Object.assign(new Error(message), { code })
  }
}

/** Renews after a third of the lifetime. A fixed time before the end would renew a short certificate at each call. */
export async function renewIfDue(identity: OpenIdentity): Promise<void> {
  const validFrom = Date.parse(new X509Certificate(identity.certificate).validFrom)
  const dueAt = validFrom + (identity.expiresAt - validFrom) / 3
  if (Date.now() < dueAt) return
  // The identity warns of a failure, and its certificate still works.
  await identity.renewNow().catch(() => null)
}
