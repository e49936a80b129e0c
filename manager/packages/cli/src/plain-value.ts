import { askForSealedNames, type PlainChange, type RemoteManager, refuseSealedNames } from '@leastwise/operator'
import { readTrustVariable } from './flags/trust/trust-directory.ts'

/** Returns the sealed names of the directory in `LEASTWISE_TRUST`. They also count if a manager denies or has lost them. */
export async function listNamesSealedHere(): Promise<readonly string[]> {
  const place = readTrustVariable()
  if (place === undefined) return []
  return (await (await import('./trust-listing.ts')).listSealedZones(place)).flatMap(({ secrets }) => secrets)
}

/**
 * Reads the input of a plain change, unless the change names a sealed secret.
 *
 * @param change - Without the name of a secret, the input is an .env file.
 * @throws ClusterError `SECRET_SEALED`; SecretsError `SECRET_EXISTS`
 */
export async function readPlainInput(
  manager: string | RemoteManager,
  change: PlainChange,
  read: () => Promise<Uint8Array> | Uint8Array,
): Promise<Uint8Array> {
  const sealed = [...(await askForSealedNames(manager, change)), ...(await listNamesSealedHere())]
  if ((change.name ?? change.secret) !== undefined) {
    refuseSealedNames(sealed, change)
    return await read()
  }
  const content = await read()
  refuseSealedNames(sealed, { ...change, content })
  return content
}
