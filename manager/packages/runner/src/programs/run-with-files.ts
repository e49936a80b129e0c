import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { ProgramEnd } from '@leastwise/agent'
import { withoutPrototype } from '@leastwise/base'
import { systemClock } from '@leastwise/base/node/clock.ts'
import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { withSafeKill } from '@leastwise/base/node/safe-kill.ts'
import { stopGracefully } from '@leastwise/contract'
import { deliver } from '@leastwise/secrets/delivery/delivery.ts'
import { planDelivery } from '@leastwise/secrets/delivery/delivery-plan.ts'
import { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import { Secret } from '@leastwise/secrets/secret.ts'
import { createId } from '@leastwise/tokens/id.ts'
import { SECRETS_DIR_VARIABLE } from '@leastwise/worker/isolation/isolation-request.ts'
import { startWiper } from '@leastwise/worker/placing/process-root.ts'
import { wipeFilesOfDeadWorkers } from '../mounts/dead-worker-files.ts'
import { canVerifyTmpfs, openTaskDirectoriesOnDisk } from '../mounts/disk-mount.ts'

interface RunSettings {
  readonly env: NodeJS.ProcessEnv
  readonly cwd: string | undefined
  readonly signal: AbortSignal
  readonly stopGraceMs: number
  readonly mayUseDisk: boolean
}

const RUN_DIRECTORY_NAME = 'run'

/** The error with which `spawn` of Node.js reports an abort. */
const createSpawnAbortError = ({ reason }: AbortSignal): Error =>
  Object.assign(new Error('The operation was aborted', { cause: reason }), { name: 'AbortError', code: 'ABORT_ERR' })

/** Does the work of `runWithSecrets`, with checked arguments. It wipes `values` when their files are written. */
export async function runWithFiles(
  values: ReadonlyMap<string, Buffer>,
  command: readonly [string, ...string[]],
  { env, cwd, signal, stopGraceMs, mayUseDisk }: RunSettings,
): Promise<ProgramEnd> {
  const references = [...values.keys()].map((name) => ({
    secretId: name,
    target: name,
    uid: null,
    gid: null,
    mode: 0o400,
  }))
  const planned = planDelivery(RUN_DIRECTORY_NAME, references, null)
  signal.throwIfAborted()
  const isAborted = (): boolean => signal.aborted
  const name = createId(systemRandom)
  const mount = canVerifyTmpfs()
    ? chooseTmpfs({ name })
    : openTaskDirectoriesOnDisk(join(tmpdir(), `run-${name}`), { mayHoldSecrets: mayUseDisk })
  const releaseSocket = await wipeFilesOfDeadWorkers(mount.root, () => undefined)
  let cancelWiping: (() => void) | undefined
  try {
    const read = async (name: string): Promise<Secret> =>
      await Promise.resolve(Secret.copyOf(values.get(name) ?? new Uint8Array()))
    const directory = await deliver(mount, planned, { read }, { signal })
    // The next process looks for abandoned files only in memory.
    if (!canVerifyTmpfs()) cancelWiping = startWiper(mount.root)
    for (const value of values.values()) value.fill(0)
    const [program, ...words] = command
    if (isAborted()) throw createSpawnAbortError(signal)
    const child = spawn(program, words, {
      ...(cwd === undefined ? {} : { cwd }),
      env: withoutPrototype({ ...env, [SECRETS_DIR_VARIABLE]: directory }),
      stdio: 'inherit',
    })
    const exited = once(child, 'exit')
    const stop = (): void => {
      stopGracefully({ signal: (name) => void withSafeKill(child).kill(name), exited }, stopGraceMs, systemClock)
    }
    signal.addEventListener('abort', stop)
    const [code, name] = (await exited.finally(() => {
      signal.removeEventListener('abort', stop)
    })) as [number | null, NodeJS.Signals | null]
    if (isAborted()) throw createSpawnAbortError(signal)
    return { code, signal: name }
  } finally {
    await mount.remove()
    cancelWiping?.()
    releaseSocket()
  }
}
