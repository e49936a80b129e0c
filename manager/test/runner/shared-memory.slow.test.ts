import { chmodSync, existsSync, readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { Secret } from '@leastwise/secrets'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { createSharedMemory, sharedMemory } from '../../../packages/secrets/src/node/worker/shared-memory.ts'
import { requires } from '../../../test/support/probes.ts'
import { mountSmallDisk } from '../../../test/support/small-disk.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { createHandlerRegistry } from '../../packages/agent/src/tasks/handlers/handler-registry.ts'
import type { TaskHandler } from '../../packages/agent/src/tasks/handlers/task-handler.ts'
import { openDeliveryLocation, openSecretsTmpfs } from '../../packages/runner/src/mounts/mount.ts'
import { secret, startExecutor, task } from '../cluster/support/executor-support.ts'

describe(
  'a ready-made worker under root, whose tmpfs a task has filled',
  requires('root', 'namespaces', 'mount'),
  () => {
    it.each(['command', 'function'])('removes the files of the ended %s after 15 seconds', async (kind) => {
      // The small tmpfs takes the place of `/dev/shm`.
      const tmpfs = mountSmallDisk().path
      chmodSync(dirname(tmpfs), 0o755)
      chmodSync(tmpfs, 0o1777)
      let now = 0
      const standIn = createSharedMemory(tmpfs, () => now)
      using _noteUser = vi.spyOn(sharedMemory, 'noteUser').mockImplementation(standIn.noteUser)
      using _makeRoom = vi.spyOn(sharedMemory, 'makeRoom').mockImplementation(standIn.makeRoom)
      const [dataDirectory, { signal }] = [tempDir(), new AbortController()]
      const chosen = openSecretsTmpfs('a', join(tmpfs, 'leastwise-0-a'))
      const where = { nodeId: 'a', chosen, dataDirectory, writeToDisk: false, announce: () => undefined, signal }
      const { mount, capabilities } = await openDeliveryLocation(where)
      onTestFinished(mount.remove)
      const fill = ['-c', `head -c 5000000 /dev/zero > ${tmpfs}/pool`]
      const handlers = createHandlerRegistry()
      handlers.add('fill', (async (running) => await running.spawn('sh', fill)) satisfies TaskHandler)
      const worker = await startExecutor(dataDirectory, { mount, capabilities, dataDirectory, handlers })
      const job =
        kind === 'command' ? task('job', ['sh', ...fill]) : task('job', [], 'assigned', { 'leastwise.handler': 'fill' })
      await worker.apply(secret(Buffer.from('a-long-password')), job)
      await worker.endOf('job')

      const owner = { uid: null, gid: null }
      const files = [{ name: 'model', value: Secret.copyOf(Buffer.alloc(300_000, 1)), ...owner, mode: 0o400 }]
      const placeFiles = async () => await mount.place('next', { ...owner, mode: 0o500 }, files, { signal })
      await expect(placeFiles()).rejects.toThrowCode('MOUNT_FULL')
      expect(existsSync(join(tmpfs, 'pool'))).toBe(true)
      now += 15_000
      await placeFiles()
      expect(readdirSync(tmpfs).sort()).toEqual(['leastwise-0-a', 'leastwise-0-a.alive'])
    })
  },
)
