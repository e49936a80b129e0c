import type { MongoHandle } from 'leastwise/identity/node'
import { onTestFinished } from 'vitest'
import { closedAtEnd } from '../../blocks/machine/support.ts'
import { until } from '../../support/until.ts'
import type { Load } from './store-project.ts'
import { startServer } from './store-servers.ts'

interface Client {
  readonly db: (
    name: string,
  ) => MongoHandle & { readonly command: (command: object) => Promise<Record<string, unknown>> }
  readonly close: () => Promise<void>
}

/** Starts a replica set of three members on loopback, until the end of the test. */
export async function startReplicaSet(load: Load) {
  const { MongoClient } = load('mongodb') as { readonly MongoClient: new (url: string, options: object) => Client }
  const flags = ['--replSet', 'set', '--oplogSize', '200', '--setParameter', 'enableTestCommands=1']
  const members = await Promise.all(
    [0, 1, 2].map(async () => {
      const server = closedAtEnd(await startServer('mongod', ...flags))
      const client = new MongoClient(server.url, { directConnection: true })
      onTestFinished(async () => await client.close())
      const run = async (command: object) => await client.db('admin').command(command)
      return { ...server, host: new URL(server.url).host, db: client.db('shop'), run }
    }),
  )
  await members[0]!.run({ replSetInitiate: { _id: 'set', members: members.map(({ host }, _id) => ({ _id, host })) } })
  const primary = async () =>
    await until('a primary', async () => {
      for (const member of members)
        if ((await member.run({ hello: 1 }).catch(() => null))?.['isWritablePrimary'] === true) return member
      return null
    })
  await primary()
  const stepDown = { replSetStepDown: 3, secondaryCatchUpPeriodSecs: 2 }
  return {
    url: `mongodb://${members.map(({ host }) => host).join()}`,
    members,
    primary,
    elect: async () => await until('an election', async () => await (await primary()).run(stepDown).catch(() => null)),
  }
}
