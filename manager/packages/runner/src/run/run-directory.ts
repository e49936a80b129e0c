import {
  chmodSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readlinkSync,
  realpathSync,
  symlinkSync,
  unlinkSync,
} from 'node:fs'
import { dirname, join } from 'node:path'
import { ClusterError, errorCodeOf } from '@leastwise/contract'
import { SecretsError } from '@leastwise/secrets/errors.ts'
import { acquireSocketLock } from '@leastwise/storage/directory/socket-lock.ts'
import { holdProcessRoot, type ProcessRoot } from '@leastwise/worker/placing/process-root.ts'
import { WORKLOAD_SOCKET_NAME } from '../identity/socket-address.ts'
import type { RunPlan } from './run-plan.ts'

/** The place of a program's files. They are wiped at the disposal, and when this process is killed. */
export interface RunDirectory extends AsyncDisposable, Pick<ProcessRoot, 'mount' | 'restore'> {
  /** The directory in which the program finds its files. */
  readonly path: string
  /** Creates the links in `--secrets` that are missing. */
  readonly restoreLinks?: () => void
}

/** The subdirectory that holds the files. The user's directory gets only links, so its other files are never wiped. */
const ROOT_NAME = '..run'
// Limit: path of `leastwise run --secrets`. Beyond it: `USAGE`.
const MAX_PATH_BYTES = 93

/** Each new directory gets the mode, whatever the umask is. */
function createDirectories(path: string, mode: number): void {
  if (existsSync(path) || dirname(path) === path) return
  createDirectories(dirname(path), mode)
  if (mkdirSync(path, { recursive: true, mode }) !== undefined) chmodSync(path, mode)
}

function removeLinks(path: string): void {
  for (const entry of existsSync(path) ? readdirSync(path, { withFileTypes: true }) : []) {
    const link = join(path, entry.name)
    if (entry.isSymbolicLink() && readlinkSync(link).startsWith(`${ROOT_NAME}/`)) unlinkSync(link)
  }
}

async function openChosenDirectory(given: string, { files, isShared, service }: RunPlan): Promise<RunDirectory> {
  const create = (): void => createDirectories(given, isShared ? 0o755 : 0o700)
  create()
  const path = realpathSync(given)
  if (Buffer.byteLength(path) > MAX_PATH_BYTES)
    throw new ClusterError(
      'USAGE',
      `--secrets is too long for a socket; give a path of at most ${MAX_PATH_BYTES} bytes`,
    )
  const unlock = await acquireSocketLock(join(path, `${ROOT_NAME}.alive`))
  if (unlock === null)
    throw new ClusterError('ALREADY_RUNNING', 'another process keeps its files in --secrets; choose another directory')
  const names = [
    '..data',
    ...files.files.map(({ name }) => name),
    ...(service === undefined ? [] : [WORKLOAD_SOCKET_NAME]),
  ]
  const restoreLinks = (): void => {
    const present = new Set(readdirSync(path))
    // The links are relative, because a container may mount the directory at another path.
    for (const name of names) if (!present.has(name)) symlinkSync(join(ROOT_NAME, files.taskId, name), join(path, name))
  }
  try {
    removeLinks(path)
    const taken = readdirSync(path).find((name) => names.includes(name))
    if (taken !== undefined)
      throw new ClusterError('USAGE', `--secrets has a file ${taken} already; remove it, or choose another name`)
    const root = await holdProcessRoot({ tmpfs: path, name: ROOT_NAME, reach: isShared ? 'tasks' : 'owner' })
    return {
      path,
      mount: root.mount,
      restore: async () => {
        create()
        await root.restore()
        removeLinks(path)
        restoreLinks()
      },
      restoreLinks,
      [Symbol.asyncDispose]: async () => {
        await root.release()
        removeLinks(path)
        unlock()
      },
    }
  } catch (error) {
    unlock()
    throw error
  }
}

/** @throws SecretsError `NOT_TMPFS`, `MOUNT_UNSAFE`, `MOUNT_FAILED`; ClusterError `ALREADY_RUNNING`, `USAGE` */
export async function openRunDirectory(plan: RunPlan): Promise<RunDirectory> {
  if (plan.directory !== undefined)
    return await openChosenDirectory(plan.directory, plan).catch((cause: unknown) => {
      if (cause instanceof ClusterError || cause instanceof SecretsError) throw cause
      const message = `--secrets cannot be used (${errorCodeOf(cause)}); give a directory that this user can write`
      throw new SecretsError('MOUNT_FAILED', message, { cause })
    })
  const { release, ...root } = await holdProcessRoot({ tmpfs: undefined, reach: plan.isShared ? 'tasks' : 'owner' })
  return { ...root, path: join(root.mount.root, plan.files.taskId), [Symbol.asyncDispose]: release }
}
