// Starts each kind of storage for one test, and says which faults it can have.
import { execFileSync, spawnSync } from 'node:child_process'
import { statfsSync } from 'node:fs'
import { createRequire } from 'node:module'
import { setTimeout as pause } from 'node:timers/promises'
import { onTestFinished } from 'vitest'
import { closedAtEnd } from '../blocks/machine/support.ts'
import { LACK_FOR_ETCD, type MemberNumber, startEtcd } from '../peers/support/etcd-cluster.ts'
import { startMariadb } from '../peers/support/mariadb.ts'
import { startReplicaSet } from '../peers/support/mongo-replica-set.ts'
import { needs } from '../peers/support/needs.ts'
import { startPostgres } from '../peers/support/postgres.ts'
import { startServer } from '../peers/support/store-servers.ts'
import { installPackages } from '../peers/support/user-project.ts'
import { machineHas } from '../support/probes.ts'
import { mountSmallDisk } from '../support/small-disk.ts'
import { tempDir } from '../support/temp-dir.ts'
import type { Dice } from './dice.ts'

export type Faults = Readonly<Record<string, (dice: Dice) => Promise<unknown>>>

type Step = (member: MemberNumber) => unknown

export interface Database {
  readonly url: string
  /** A file of the project that has the driver, unless that is this repository. */
  readonly drivers?: string
  readonly processes?: number
  readonly hasProxy?: boolean
  readonly faults: Faults
}

async function installDriver(name: string): Promise<string> {
  const directory = tempDir()
  await installPackages(directory, [name])
  return `${directory}/index.js`
}

/** The disk can become full only if this user may mount a tmpfs. */
function onDisk(scheme: string): Database {
  if (!machineHas('mount')) return { url: `${scheme}:${tempDir()}/state`, faults: {} }
  const { path } = mountSmallDisk()
  const makeRoom = (): unknown => execFileSync('mount', ['-o', 'remount,size=1g', path])
  const full = async ({ below }: Dice): Promise<void> => {
    // The kernel refuses the size if the files have just grown beyond it.
    for (let attempt = 0; attempt < 20; attempt += 1) {
      const { blocks, bfree, bsize } = statfsSync(path)
      if (spawnSync('mount', ['-o', `remount,size=${(blocks - bfree + below(10)) * bsize}`, path]).status === 0) break
    }
    await pause(300 + below(2500))
    makeRoom()
  }
  makeRoom()
  return { url: `${scheme}:${path}/state`, faults: { full } }
}

async function onServer(program: 'mongod' | 'redis-server', driver: string): Promise<Database> {
  const { url, crash } = closedAtEnd(await startServer(program))
  return { url, drivers: await installDriver(driver), hasProxy: true, faults: { crash } }
}

async function onPostgres(): Promise<Database> {
  const { createDatabase, crash } = closedAtEnd(await startPostgres('-c', 'synchronous_commit=off'))
  return { url: (await createDatabase()).url, hasProxy: true, faults: { crash } }
}

async function onMariadb(): Promise<Database> {
  const { createDatabase, restart } = closedAtEnd(await startMariadb())
  await restart('SIGTERM')
  return { url: await createDatabase(), hasProxy: true, faults: { crash: async () => await restart('SIGKILL') } }
}

async function onReplicaSet(): Promise<Database> {
  const drivers = await installDriver('mongodb@8.0.0')
  const { url, members, elect } = await startReplicaSet(createRequire(drivers))
  return { url, drivers, faults: { elect, crash: async ({ pick }) => await pick(members).crash() } }
}

/** Each fault lasts longer than an election. The URL has the options of the client. */
async function onEtcd(): Promise<Database> {
  const etcd = await startEtcd()
  onTestFinished(etcd[Symbol.asyncDispose])
  const atLeader = (begin: Step, end: Step) => async (dice: Dice) => {
    const leader = await etcd.leader()
    // The search for the leader has held up all calls, so they get time to begin again.
    await pause(200 + dice.below(300))
    await begin(leader)
    await pause(2000 + dice.below(2000))
    await end(leader)
    await etcd.ready()
  }
  const faults = {
    crash: atLeader(etcd.kill, etcd.start),
    freeze: atLeader(etcd.pause, etcd.resume),
    cut: atLeader(etcd.cut, etcd.mend),
    isolate: atLeader(etcd.isolate, etcd.rejoin),
  }
  return { url: `etcd:${JSON.stringify(etcd.optionsOf())}`, faults }
}

/** For each kind, what this machine lacks for it, and the function that starts it. */
export const DATABASES: Readonly<Record<string, readonly [lack: string | null, start: () => Promise<Database>]>> = {
  sqlite: [null, async () => onDisk('sqlite')],
  directory: [null, async () => ({ ...onDisk('directory'), processes: 1 })],
  postgres: [needs('initdb', 'pgbouncer'), onPostgres],
  mariadb: [needs('mariadbd'), onMariadb],
  redis: [needs('redis-server'), async () => await onServer('redis-server', 'ioredis@6.2.0')],
  mongodb: [needs('mongod'), async () => await onServer('mongod', 'mongodb@8.0.0')],
  etcd: [LACK_FOR_ETCD, onEtcd],
  'mongodb-set': [needs('mongod'), onReplicaSet],
}
