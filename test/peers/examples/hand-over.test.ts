// The recipe "Leave a daemon to systemd" of examples/recipes/services.md: its function, and its units under a real systemd.
import { spawnSync } from 'node:child_process'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { blocks } from '../../docs/blocks.ts'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { createCgroup, lacksCgroup, removeCgroup } from '../support/cgroup.ts'
import { describePeer, needs, program } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { readPage } from '../support/user-project.ts'

const RECIPE = readPage('../examples/recipes/services.md')
  .split(/^## /m)
  .find((section) => section.startsWith('Leave a daemon to systemd'))!
const fileOf = (name: string): string => `${blocks(RECIPE).find(({ flags }) => flags[0] === name)!.text}\n`
const EXAMPLE_FILE = resolve(import.meta.dirname, '../../../examples/services/hand-over.mjs')

const { handOver } = (await import(EXAMPLE_FILE)) as {
  readonly handOver: (task: object, options: object) => Promise<void>
}

/** Hands over a directory with one file, which stands for a task. */
function startHandOver(link: string, content: string, reload: () => unknown) {
  const directory = tempDir()
  const write = (text: string): void => writeFileSync(join(directory, 'file'), text)
  write(content)
  const stopping = new AbortController()
  const changes = new EventTarget()
  const onChange = (listener: () => void): void => changes.addEventListener('change', listener)
  const ended = handOver({ taskId: 'db', directory, signal: stopping.signal, onChange }, { link, reload })
  const stop = async (): Promise<void> => {
    stopping.abort()
    await ended
  }
  onTestFinished(stop)
  return { write, stop, announceChange: () => changes.dispatchEvent(new Event('change')) }
}

describe('hand-over.mjs', () => {
  it('is the same in the recipe and in the example', () => {
    expect(fileOf('hand-over.mjs')).toBe(readFileSync(EXAMPLE_FILE, 'utf8'))
  })

  it('reloads after an announced change, and copies any other change without a reload', async () => {
    const link = join(tempDir(), 'db')
    const loaded: string[] = []
    const readCopy = (): string => readFileSync(join(link, 'file'), 'utf8')
    const task = startHandOver(link, 'first', () => loaded.push(readCopy()))
    await expect.poll(() => loaded).toEqual(['first'])
    task.write('an eviction')
    await expect.poll(readCopy).toBe('an eviction')
    task.write('a renewal')
    task.announceChange()
    await expect.poll(() => loaded).toEqual(['first', 'a renewal'])
  })

  it('reports a failed reload, and repeats it', async () => {
    using logged = vi.spyOn(console, 'error').mockReturnValue()
    const reload = vi.fn().mockRejectedValueOnce(new Error('the unit is busy'))
    startHandOver(join(tempDir(), 'db'), 'first', reload)
    await expect.poll(() => reload).toHaveBeenCalledTimes(2)
    expect(logged.mock.calls).toEqual([['db: the unit is busy']])
  })

  it('removes its link at the end, unless a later task has taken it', async () => {
    const link = join(tempDir(), 'db')
    const reload = vi.fn()
    const earlier = startHandOver(link, 'earlier', reload)
    await expect.poll(() => reload).toHaveBeenCalledTimes(1)
    const later = startHandOver(link, 'later', reload)
    await expect.poll(() => reload).toHaveBeenCalledTimes(2)
    await earlier.stop()
    expect(readFileSync(join(link, 'file'), 'utf8')).toBe('later')
    await later.stop()
    expect(existsSync(link)).toBe(false)
  })
})

describePeer('the units of the hand-over', needs('systemd-analyze', 'initdb'), () => {
  it.each(['db-worker.service', 'db.service'])('%s passes systemd-analyze verify', (name) => {
    const path = join(tempDir(), name)
    writeFileSync(path, fileOf(name))
    const args = ['verify', '--recursive-errors=no', path]
    // A misspelt setting is only a warning.
    expect(spawnSync(program('systemd-analyze'), args, { encoding: 'utf8' })).toMatchObject({ status: 0, stderr: '' })
  })
})

/** Grants `db` to the worker that joins, and runs a `billing` whose files are at `/run/billing`. */
const SERVER = `
  import { once } from 'node:events'
  import { symlinkSync, writeFileSync } from 'node:fs'
  import { receiveSecrets } from 'leastwise/secrets/node'
  import { events, secrets, tokens, url, worker } from './cluster.mjs'
  const run = ({ directory, signal }) => (symlinkSync(directory, '/run/billing'), once(signal, 'abort'))
  receiveSecrets({ identity: worker, run })
  await secrets.grant({ taskId: 'billing', nodeId: worker.nodeId, files: {}, service: 'billing' })
  writeFileSync('/run/etc/db-worker.token', (await tokens.create({ role: 'worker' })).token, { mode: 0o600 })
  console.log(url)
  const [{ nodeId }] = await once(events, 'node-joined')
  await secrets.grant({ taskId: 'db', nodeId, files: {}, service: 'db', serviceLifetimeMs: 10_000 })`

const SETUP = `
  mkdir -p /run/etc /run/units/{db,db-worker}.service.d; cp db.service db-worker.service /run/units
  install -D /dev/null /run/bin/node; mount --bind "$(realpath "$(command -v node)")" /run/bin/node
  install -d -o postgres -m 700 /run/db
  setpriv --reuid=postgres --regid=postgres --clear-groups initdb -D /run/db -U billing --no-sync
  echo 'hostssl all billing all cert' > /run/db/pg_hba.conf
  echo "unix_socket_directories = ''" >> /run/db/postgresql.conf
  node server.mjs > server.log 2>&1 & await_line server.log https
  printf '%s\\n' '[Unit]' Wants=db-worker.service '[Service]' BindPaths=/run/db:/var/lib/db \\
    StandardOutput=append:/run/units.log > /run/units/db.service.d/test.conf
  printf '%s\\n' '[Service]' StandardOutput=append:/run/units.log RestartSec=1 \\
    "Environment=PATH=/run/bin:/usr/bin:/bin SERVER_URL=$(cat server.log)" > /run/units/db-worker.service.d/test.conf`

const LOG_IN = `psql 'host=db hostaddr=127.0.0.1 user=billing dbname=postgres sslmode=verify-full
  sslcert=/run/billing/service.pem sslkey=/run/billing/service.pem sslrootcert=/run/billing/service-ca.pem' \\
  -Atc 'SELECT pg_postmaster_start_time()'`

const lacking = needs('root', 'unshare', 'ip', 'systemctl', 'initdb', 'psql') ?? lacksCgroup()

describePeer('the hand-over under systemd', lacking, () => {
  it('keeps PostgreSQL running with a valid certificate, through renewals and a crash of the worker', async () => {
    const cgroup = createCgroup()
    onTestFinished(async () => await removeCgroup(cgroup))
    await using shell = await openPageMachine()
    const run = async (command: string): Promise<string> => await runCommand(shell, { line: 0, command, shown: '' })
    await runPage(
      shell,
      `<!-- follow: docs/tutorial.md from A cluster for the guides until Explore at a prompt -->\n${RECIPE}`,
    )
    await run(`cat > server.mjs <<'END'\n${SERVER}\nEND\n${SETUP}`)
    await run(`sh "$REPOSITORY/test/peers/support/boot-systemd.sh" db.service ${cgroup} >> /run/units.log 2>&1 & true`)
    const logIn = async (): Promise<string> => await run(`${LOG_IN} || { cat /run/units.log /run/systemd.log; false; }`)
    await expect.poll(logIn, { timeout: 60_000, interval: 500 }).not.toBe('')
    const startedAt = await logIn()
    const readAsOther = 'setpriv --reuid=nobody --regid=nogroup --clear-groups cat /run/db-worker/db/service.pem'
    expect(await run(`${readAsOther} || true`)).toContain('Permission denied')

    // The worker's unit has a cgroup of its own, whose list has the pids that this shell sees.
    await run(`kill -KILL $(cat $(find ${cgroup} -path '*/db-worker.service/cgroup.procs'))`)
    // By then, each certificate from before the crash has expired, and so has the first one after it.
    await run('sleep 15')
    expect(await logIn()).toBe(startedAt)
  })
})
