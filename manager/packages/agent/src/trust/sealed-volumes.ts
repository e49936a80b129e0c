import { mkdir, readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { replaceAtomically, syncDirectory } from '@leastwise/base/node/replace-atomically.ts'
import { ClusterError, errorCodeOf, translateFileSystemError } from '@leastwise/contract'
import { isBarredFromService, type Repository } from '@leastwise/trust'

/** A signed image, with the name under which it is signed. */
type SignedImage = NonNullable<Parameters<typeof isBarredFromService>[4]>

/** The request of an admitted container for the volumes of its service. */
interface VolumeClaim {
  readonly repository: Repository | null
  readonly zone: string
  readonly service: string
  readonly work: SignedImage
  readonly hasSealedSecrets: boolean
}

const FOLDER_NAME = 'sealed-volumes'
const FILE_VERSION = 1
/** Stands for a record that cannot be read. It matches no image, so the volumes need a signature for their service. */
const UNKNOWN_IMAGE: SignedImage = { name: '', image: '', command: [] }

async function readRecord(path: string): Promise<SignedImage | null> {
  try {
    const { version, name, image, command } = JSON.parse(await readFile(path, 'utf8')) as Record<string, unknown>
    const isWhole = typeof name === 'string' && typeof image === 'string' && Array.isArray(command)
    return version === FILE_VERSION && isWhole ? { name, image, command: command.map(String) } : UNKNOWN_IMAGE
  } catch (error) {
    return errorCodeOf(error) === 'ENOENT' ? null : UNKNOWN_IMAGE
  }
}

async function writeRecord(dataDirectory: string, path: string, work: SignedImage): Promise<void> {
  try {
    await mkdir(join(dataDirectory, FOLDER_NAME), { recursive: true, mode: 0o700 })
    await syncDirectory(dataDirectory)
    await rm(`${path}.new`, { force: true })
    await replaceAtomically(path, `${path}.new`, [
      Buffer.from(`${JSON.stringify({ version: FILE_VERSION, ...work })}\n`),
    ])
  } catch (error) {
    throw translateFileSystemError(error, dataDirectory)
  }
}

/**
 * Returns a function that allows or refuses a claim. A signature need not name the service of an image. So the worker
 * records which image with sealed secrets has had the volumes of a service, and keeps other images from them.
 *
 * The function throws ClusterError `TASK_UNTRUSTED`, or the error of a disk that does not take the record.
 */
export function createSealedVolumeGuard(dataDirectory: string): (claim: VolumeClaim) => Promise<void> {
  const check = async ({ repository, zone, service, work, hasSealedSecrets }: VolumeClaim): Promise<void> => {
    const path = join(dataDirectory, FOLDER_NAME, `${encodeURIComponent(service)}.json`)
    const former = await readRecord(path)
    if (former !== null && (repository === null || isBarredFromService(repository, work.name, service, zone, former)))
      throw new ClusterError(
        'TASK_UNTRUSTED',
        `NOT_SIGNED: an image with sealed secrets has used the volume of the service ${service}; sign this one with --zone ${zone} --service ${service}`,
      )
    if (hasSealedSecrets && !isDeepStrictEqual(former, work)) await writeRecord(dataDirectory, path, work)
  }
  let last = Promise.resolve()
  return async (claim) => {
    const mine = last.then(async () => {
      await check(claim)
    })
    last = mine.catch(() => undefined)
    await mine
  }
}
