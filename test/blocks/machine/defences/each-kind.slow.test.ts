// Tries each defence of a node on a node, a host and a service: as a client and as a server, on a new and on an open
// connection. After each event, the suspect must be shut out of all twelve cells, except those that have a reason here.
import { chmodSync } from 'node:fs'
import { createManualClock, memoryStore } from 'leastwise/identity/node'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { mountSmallDisk } from '../../../support/small-disk.ts'
import { until } from '../../../support/until.ts'
import { DAY, HOUR } from '../running-clock.ts'
import { countCertificates, filesOf } from '../services/support.ts'
import { BRIEF_ZONE, type Cell, CONNECTIONS, KINDS, type Layout, openScene, type Scene, SIDES } from './support.ts'

/** The cells in which the suspect still passes, by the reason for it. */
type Exceptions = Readonly<Record<string, readonly Cell[]>>

interface Situation {
  readonly name: string
  readonly needs?: readonly 'mount'[]
  /** Opens a scene with `open`, and lets the event happen. */
  readonly happen: (open: (layout?: Layout) => Promise<Scene>) => Promise<unknown>
  readonly exceptions: Exceptions
}

const ALL_CELLS = KINDS.flatMap((kind) =>
  SIDES.flatMap((side) => CONNECTIONS.map((connection): Cell => `${kind} as ${side}, ${connection}`)),
)
/** A host certificate is only for servers, so it never passes as a client. */
const HONEST_CELLS = ALL_CELLS.filter((cell) => !cell.startsWith('host as client')).toSorted()

const HOST_OUTLASTS_EVICTION: Exceptions = {
  'other software learns of no eviction': ['host as server, new', 'host as server, open'],
}
const HOST_KEEPS_CONNECTION: Exceptions = {
  'other software checks a certificate only in the handshake': ['host as server, open'],
}
const STOPPING_TASK_KEEPS_ROOTS: Exceptions = {
  'a stopping task keeps its roots until its grace period ends': ALL_CELLS.filter((cell) => cell.startsWith('service')),
}

async function evictSuspect({ replica, suspect }: Scene): Promise<void> {
  await replica.ca.evict(suspect.nodeId)
}

/** Begins to replace a leaked root. Resolves when each node has a certificate of the new one. */
async function beginRotation({ replica, honest, suspect }: Scene): Promise<void> {
  const identities = [replica.identity, honest.identity, suspect.identity]
  const formerCertificates = new Set(identities.map((identity) => identity.tls().cert))
  await replica.ca.rotateRoot({ exposed: true })
  await until('the renewals', () => identities.every((identity) => !formerCertificates.has(identity.tls().cert)))
}

/** The honest worker would confirm the new root only after 30 seconds, because its streams are open. */
async function replaceLeakedRoot(scene: Scene): Promise<void> {
  await beginRotation(scene)
  await scene.replica.ca.finishRotation()
}

function cutOff({ replica }: Scene): void {
  replica.server.close()
  replica.server.closeAllConnections()
}

/** The task goes on until the end of its grace period. */
async function releaseTask({ replica, task }: Scene): Promise<void> {
  await replica.secrets.release(task.taskId)
  await until('the signal of the task', () => task.signal.aborted)
}

/** Mounts one small disk for the files of the honest worker's tasks. */
function smallTmpfs() {
  const disk = mountSmallDisk()
  chmodSync(disk.path, 0o755)
  return disk
}

const SITUATIONS: readonly Situation[] = [
  {
    name: 'its expiry',
    happen: async (open) => await open({ suspectZone: BRIEF_ZONE }),
    exceptions: HOST_KEEPS_CONNECTION,
  },
  {
    name: 'its eviction',
    happen: async (open) => await evictSuspect(await open()),
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'the rotation of a leaked root',
    happen: async (open) => await replaceLeakedRoot(await open()),
    exceptions: HOST_KEEPS_CONNECTION,
  },
  {
    name: 'its eviction, on a full disk',
    needs: ['mount'],
    happen: async (open) => {
      const disk = smallTmpfs()
      const scene = await open({ home: { directory: disk.directory }, tmpfs: disk.path })
      disk.fill()
      await evictSuspect(scene)
    },
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'the rotation of a leaked root, on a full tmpfs',
    needs: ['mount'],
    happen: async (open) => {
      const disk = smallTmpfs()
      const scene = await open({ tmpfs: disk.path })
      disk.fill()
      await replaceLeakedRoot(scene)
    },
    exceptions: HOST_KEEPS_CONNECTION,
  },
  {
    name: 'the rotation of a leaked root, on a disk that becomes full before its end',
    needs: ['mount'],
    happen: async (open) => {
      const disk = smallTmpfs()
      const scene = await open({ home: { directory: disk.directory }, tmpfs: disk.path })
      await beginRotation(scene)
      await until('both service roots', () => countCertificates(filesOf(scene.task).ca) === 2)
      disk.fill()
      await scene.replica.ca.finishRotation()
    },
    exceptions: HOST_KEEPS_CONNECTION,
  },
  {
    name: 'its eviction, on a cut-off machine whose certificates expire',
    happen: async (open) => {
      const scene = await open({ honestZone: BRIEF_ZONE })
      cutOff(scene)
      await evictSuspect(scene)
    },
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'its eviction, on a machine that is cut off for a day',
    happen: async (open) => {
      const clock = createManualClock()
      const scene = await open({ home: { store: memoryStore(), clock } })
      cutOff(scene)
      await evictSuspect(scene)
      // The program of a service reads the system's clock.
      const now = vi.spyOn(Date, 'now').mockImplementation(clock.now)
      onTestFinished(() => now.mockRestore())
      await clock.advance(DAY + HOUR)
    },
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'its eviction, while a released task stops',
    happen: async (open) => {
      const scene = await open()
      await releaseTask(scene)
      await evictSuspect(scene)
    },
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'its eviction, while the worker stops',
    happen: async (open) => {
      const scene = await open()
      scene.honest.stop()
      await until('the signal of the task', () => scene.task.signal.aborted)
      await evictSuspect(scene)
      // A stopping worker no longer polls, and its identity would fetch this list only after a minute.
      await scene.honest.identity.updateEvictions(await scene.replica.ca.evictions())
    },
    exceptions: HOST_OUTLASTS_EVICTION,
  },
  {
    name: 'the rotation of a leaked root, while a released task stops',
    happen: async (open) => {
      const scene = await open()
      await releaseTask(scene)
      await replaceLeakedRoot(scene)
    },
    exceptions: { ...HOST_KEEPS_CONNECTION, ...STOPPING_TASK_KEEPS_ROOTS },
  },
  {
    name: 'the shutdown of the identity and of its service',
    happen: async (open) => {
      const { honest, service } = await open()
      honest.stop()
      await Promise.all([honest.identity.close(), service.close()])
    },
    exceptions: { 'the connections of other software are its own': ['host as server, new', 'host as server, open'] },
  },
]

/** A grace period for open requests would take 30 seconds, and must not count as a cut. */
const PATIENCE = { timeout: 25_000, interval: 100 }
/** A request can win a race against the cut of its connection, so one refusal proves little. */
const REPETITIONS = 5

for (const { name, needs = [], happen, exceptions } of SITUATIONS)
  describe(`a suspect after ${name}`, requires('tmpfs', ...needs), () => {
    it('is shut out of each cell that has no reason to differ', async () => {
      const opened = Promise.withResolvers<Scene>()
      await happen(async (layout = {}) => {
        const scene = await openScene(layout)
        expect(await scene.passingCells()).toEqual(HONEST_CELLS)
        opened.resolve(scene)
        return scene
      })

      const { passingCells } = await opened.promise
      const exceptedCells = Object.values(exceptions).flat().toSorted()
      await expect.poll(passingCells, PATIENCE).toEqual(exceptedCells)
      for (let round = 0; round < REPETITIONS; round += 1) expect(await passingCells()).toEqual(exceptedCells)
    })
  })
