import { TrustError, type TrustErrorCode } from '../errors.ts'
import type { Seen } from '../verify/seen.ts'
import { type Publication, readPublication } from './publication.ts'
import { directorySource } from './sources.ts'

const MERGE_REMEDY =
  'Git cannot merge signed files, so after a conflict take public, sealed and keys/seen from the operator who has published last'

/** The remedies for an operator. Those of the verifier are for a node, which can ask another source. */
const REMEDIES: Partial<Record<TrustErrorCode, string>> = {
  METADATA_MALFORMED: MERGE_REMEDY,
  METADATA_MIXED: MERGE_REMEDY,
  METADATA_TOO_LARGE: MERGE_REMEDY,
  METADATA_ROLLED_BACK:
    'get the newest folder public. If you have dropped your own changes on purpose, take keys/seen from another operator',
}

/** Reads and verifies the signed metadata in an operator's folder `public`. It must not be older than `seen`. */
export const readOwnPublication = async (folder: string, seen: Seen): Promise<Publication> =>
  await readPublication(directorySource(folder), seen).catch((error: unknown) => {
    if (!(error instanceof TrustError)) throw error
    // A message has the form `problem; remedy`. The problem stays, and the remedy is replaced.
    const [problem = ''] = error.message.split('; ')
    const remedy = REMEDIES[error.code]
    if (remedy === undefined) throw error
    throw new TrustError(error.code, `the folder public is refused: ${problem}; ${remedy}`, { cause: error })
  })
