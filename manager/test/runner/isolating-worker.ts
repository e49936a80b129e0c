import { probeIsolation } from 'leastwise/secrets/node/parts'
import { onTestFinished } from 'vitest'
import { openTmpfsMount } from '../../../packages/secrets/src/node/tmpfs/tmpfs-mount.ts'
import { freshRoot, isRoot } from '../../../test/packages/secrets/node/tmpfs-root.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { secret, startExecutor, task } from '../cluster/support/executor-support.ts'

/** A worker in this process, with a real tmpfs and the strongest isolation of this machine. */
export async function startIsolatingWorker(more: Parameters<typeof startExecutor>[1] = {}) {
  const mount = openTmpfsMount(freshRoot(), { reach: isRoot ? 'tasks' : 'owner' })
  onTestFinished(mount[Symbol.dispose])
  const [capabilities, dataDirectory] = [
    await probeIsolation(mount, { signal: new AbortController().signal }),
    tempDir(),
  ]
  const hooks = { onWipe: (): unknown => undefined }
  const withdraw = async (taskId: string) => await mount.withdraw(taskId).finally(() => void hooks.onWipe())
  const worker = await startExecutor(dataDirectory, {
    mount: { ...mount, withdraw },
    capabilities,
    dataDirectory,
    ...more,
  })
  const run = async (script: string, ...args: readonly string[]) => {
    await worker.apply(secret(Buffer.from('a-long-password')), task('job', ['sh', '-c', script, 'sh', ...args]))
    return await worker.endOf('job')
  }
  return { ...worker, root: mount.root, hooks, run }
}
