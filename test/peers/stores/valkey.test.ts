import { rmSync } from 'node:fs'
import { isStoreFull } from '@leastwise/storage/failures/failure-reason.ts'
import { checkStore, type RedisHandle, redisStore } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../support/temp-dir.ts'
import { until } from '../../support/until.ts'
import { collectWarnings } from '../../support/warnings.ts'
import { freePort } from '../support/free-port.ts'
import { describePeer, needs } from '../support/needs.ts'
import { useProject } from '../support/store-project.ts'
import { startServer } from '../support/store-servers.ts'

type Client = RedisHandle & {
  readonly call: (...words: readonly string[]) => Promise<unknown>
  readonly connect: () => Promise<Client>
  readonly disconnect: () => unknown
}

describePeer('redisStore on Valkey', needs('valkey-server'), () => {
  const { load } = useProject(['redis@6.4.0', 'ioredis@6.2.0'])
  const CLIENTS = {
    ioredis: async (url: string) => new (load('ioredis') as new (url: string) => Client)(url),
    redis: async (url: string) =>
      await (load('redis') as { createClient: (options: object) => Client }).createClient({ url }).connect(),
  }

  describe.each(Object.entries(CLIENTS))('with %s', (_name, connect) => {
    async function start() {
      collectWarnings()
      const directory = tempDir()
      const server = await startServer('valkey-server', '--dir', directory)
      const admin = await CLIENTS.ioredis(server.url)
      const client = await connect(server.url)
      onTestFinished(async () => {
        await admin.disconnect()
        await client.disconnect()
        await server.close()
      })
      // The server listens before it has created its files, and exits if a test removes the directory by then.
      await admin.call('ping')
      return { directory, admin, store: redisStore(client) }
    }

    it('passes checkStore', async () => {
      await expect(checkStore((await start()).store)).resolves.toBeUndefined()
    })

    it.each(['+info', '-info'])('counts only a primary without a disk as full, with the ACL %s', async (rule) => {
      const { directory, admin, store } = await start()
      const errorOfAppend = async () => await store.append('a', 0, Uint8Array.of(1)).catch((error: unknown) => error)
      rmSync(directory, { recursive: true })
      await admin.call('bgsave')
      await until('a failed dump', async () => /bgsave_status:err/.exec(String(await admin.call('info'))))
      await admin.call('acl', 'setuser', 'default', rule)
      expect(isStoreFull(await errorOfAppend())).toBe(true)

      await admin.call('replicaof', '127.0.0.1', String(await freePort()))
      const error = await errorOfAppend()
      expect(String(error)).toContain('replica')
      expect(isStoreFull(error)).toBe(false)
    })
  })
})
