import { chmodSync, copyFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setTimeout as pause } from 'node:timers/promises'
import { placeSecrets } from 'leastwise/secrets/node'
import { beforeAll, expect, it, onTestFinished } from 'vitest'
import { openLinkedPair, startReceiver } from '../../blocks/worker/support.ts'
import { until } from '../../support/until.ts'
import { describePeer, needs } from '../support/needs.ts'
import { type Load, useProject } from '../support/store-project.ts'

type Report = (line: string) => void
type Update = (value: string) => Promise<unknown>
type WatchSecret = (load: Load, directory: string, report: Report) => Promise<() => Promise<void>>

const UPDATES = 150
/** chokidar drops a change that follows another one within 50 ms. */
const PAUSE_MS = 120
const WATCHERS = [
  'fs.watch',
  'inotifywait',
  'chokidar3 on the directory',
  'chokidar3 on the parent',
  'chokidar6 on the directory',
  'chokidar6 on the parent',
]

async function startTask() {
  const { identity, grant, secrets } = await openLinkedPair()
  await grant('service')
  const task = await startReceiver({ identity }).started(0)
  return { task, update: async (value: string) => await secrets.put('db', value) }
}

describePeer('a service that watches its secrets', needs('root', 'inotifywait'), () => {
  const { load, pathOf } = useProject(
    ['directory', 'parent'].flatMap((place) => [
      `chokidar3-${place}@npm:chokidar@3.6.0`,
      `chokidar6-${place}@npm:chokidar@6.0.1`,
    ]),
  )
  beforeAll(() => {
    // An isolated program has a user of its own.
    chmodSync(pathOf('.'), 0o755)
    copyFileSync(new URL('../support/watch-secret.cjs', import.meta.url), pathOf('service.cjs'))
  })

  async function watchHere(directory: string, report: Report): Promise<void> {
    const watchSecret = load('./service.cjs') as WatchSecret
    onTestFinished(await watchSecret(load, directory, report))
  }

  const SERVICES: Record<string, (report: Report) => Promise<Update>> = {
    'with placeSecrets': async (report) => {
      const files = await placeSecrets({ db: 'one' })
      onTestFinished(files.close)
      await watchHere(files.directory, report)
      return async (db) => await files.update({ db })
    },
    'inside run': async (report) => {
      const { task, update } = await startTask()
      await watchHere(task.directory, report)
      return update
    },
    'in an isolated program': async (report) => {
      const { task, update } = await startTask()
      const { child } = await task.start(process.execPath, [pathOf('service.cjs')], {
        stdio: ['ignore', 'pipe', 'inherit'],
      })
      createInterface(child.stdout!).on('line', report)
      return update
    },
  }

  it.each(Object.entries(SERVICES))(`sees each of ${UPDATES} updates %s`, async (_, startService) => {
    const lines = new Set<string>()
    const update = await startService((line) => void lines.add(line))
    await until('the watches', () => lines.has('ready'))
    for (let count = 1; count <= UPDATES; count += 1) {
      await pause(PAUSE_MS)
      const value = `password-${count}`
      await update(value)
      const staleWatchers = () => WATCHERS.filter((watcher) => !lines.has(`${watcher}: ${value}`))
      await expect.poll(staleWatchers, { interval: 5, message: value }).toEqual([])
    }
    // The manual names this error. It comes when a link of a reused set becomes a file during `fs.realpath`.
    const knownError = 'error of chokidar3 on the parent: EINVAL'
    expect([...lines].filter((line) => line.startsWith('error') && !line.startsWith(knownError))).toEqual([])
  })
})
