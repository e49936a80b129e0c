import { resolve } from 'node:path'
import { translateFileSystemError } from '@leastwise/contract'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { openPublisher, type Publisher, type ZoneFacts } from '@leastwise/trust/node'

/** Reads what is signed in a trust directory. That needs no private key, and so no passphrase. */
export async function readTrustListing<Result>(
  place: string,
  read: (publisher: Pick<Publisher, 'list' | 'status'>) => Promise<Result>,
): Promise<Result> {
  const directory = resolve(place)
  try {
    return await read(await openPublisher({ directory, wrapper: clearWrapper }))
  } catch (error) {
    throw translateFileSystemError(error, directory)
  }
}

export const listSealedZones = async (place: string): Promise<readonly ZoneFacts[]> =>
  (await readTrustListing(place, async ({ status }) => await status())).zones ?? []
