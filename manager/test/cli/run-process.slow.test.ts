import { spawnSync } from 'node:child_process'
import { chownSync, constants, existsSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { requires } from '../../../test/support/probes.ts'
import { tempDir } from '../../../test/support/temp-dir.ts'
import { until } from '../../../test/support/until.ts'
import { NOBODY, noOrdinaryUser } from '../cluster/support/cluster-processes.ts'
import { isAlive, memoryDir, openRunCluster, sh, startCommand } from '../cluster/support/run-support.ts'

const IDLE = 'sleep 600 & echo "ready $$ $! $LEASTWISE_SECRETS_DIR $PPID"; while :; do wait; done'
const ORPHAN = '(sleep 600 & echo "orphan $!")'
const WITH_ORPHAN = `${ORPHAN}; ${IDLE}`
const READY = /ready (\d+) (\d+) (\S+) (\d+)/
const NEW_PIDS = ['--pid', '--kill-child', '--mount-proc']

/** A module that holds `run` directly after the start of its program, as a busy machine does for a moment. */
const HANG_AFTER_SPAWN = `data:text/javascript,${encodeURIComponent(`
  import processes from 'node:child_process'
  import { syncBuiltinESMExports } from 'node:module'
  const { spawn } = processes
  processes.spawn = (command, args, options) => {
    const child = spawn(command, args, options)
    if (options?.stdio === 'inherit') Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0)
    return child
  }
  syncBuiltinESMExports()`)}`

const inTerminal = (words: readonly string[]): string[] => {
  const line = words.map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(' ')
  return ['env', 'SHELL=/bin/sh', 'script', '-qec', `trap : INT; ${line}; echo "code $?"; read -r end`, '/dev/null']
}

function killAtEnd(pids: readonly string[]): void {
  onTestFinished(() => {
    for (const pid of pids.filter(isAlive)) spawnSync('sh', ['-c', `kill -KILL ${pid}`])
  })
}

/** Starts a process that has lost its parent, and that `run` has not started. Returns its pid. */
async function startOrphan(directory: string): Promise<string> {
  const { printed } = startCommand(['env', `LEASTWISE_SECRETS_DIR=${directory}`, 'sh', '-c', ORPHAN])
  const [pid = ''] = await printed(/orphan (\d+)\s/)
  killAtEnd([pid])
  return pid
}

describe('the program of leastwise run', { timeout: 90_000 }, () => {
  it('has the standard streams to itself, and gives the exit code', async () => {
    const { run, nodeId } = await openRunCluster()
    const { child, ended } = run('--leave-on-stop', ...sh('cat; echo "$0 $1" >&2; exit 7'), '--help', '')
    const input = 'line\n'.repeat(200_000)
    child.stdin.end(input)
    expect(await ended).toEqual({ code: 7, stdout: input, stderr: '--help \n' })
    expect(nodeId()).toBe('')
  })

  it('gets signals, and leaves no process and no file behind', async () => {
    const { run } = await openRunCluster()
    const names = ['HUP', 'INT', 'QUIT', 'USR1', 'USR2', 'ABRT', 'PWR', 'TSTP', 'TTIN', 'TTOU'] as const
    const traps = names.map((name) => `trap 'echo got ${name}' ${name};`).join(' ')
    const { child, ended, printed } = run('--secret', 'db', ...sh(`${traps} ${IDLE}`))
    const [, sleeper = '', directory = ''] = await printed(READY)
    for (const name of names) {
      child.kill(`SIG${name}`)
      await printed(new RegExp(`got ${name}`))
    }
    child.kill('SIGTERM')
    expect(await ended).toMatchObject({ code: 143, stderr: '' })
    expect([isAlive(sleeper), existsSync(directory)]).toEqual([false, false])
  })

  it('ends with its children, and loses its files, when run is killed', async () => {
    const { run } = await openRunCluster()
    const { child, printed } = run('--secret', 'db', ...sh(WITH_ORPHAN))
    const [shell = '', sleeper = '', directory = ''] = await printed(READY)
    const pids = [shell, sleeper, ...(await printed(/orphan (\d+)/))]
    expect(pids.every(isAlive)).toBe(true)
    child.kill('SIGKILL')
    await until('the end of all', () => !pids.some(isAlive) && !existsSync(directory))
  })

  it.each([
    ['without a terminal', (words: string[]) => words],
    ['in a terminal', inTerminal],
  ])('ends when run is killed before it has learned the pid, %s', async (_, place) => {
    const firstLine = join(memoryDir(), 'a')
    const given = `${firstLine}\nb`
    const directory = `${given}/..data/.`
    const older = await startOrphan(directory)
    const { commandOf } = await openRunCluster()
    const [node = '', ...args] = commandOf(['--secrets', given, '--secret', 'db', ...sh(`trap '' HUP; ${WITH_ORPHAN}`)])
    const { printed } = startCommand(place([node, '--import', HANG_AFTER_SPAWN, ...args]))
    const [shell = '', sleeper = '', own = ''] = await printed(/ready (\d+) (\d+) .+data\/\. (\d+)\s/s)
    const pids = [shell, sleeper, ...(await printed(/orphan (\d+)\s/))]
    killAtEnd([own, ...pids])
    const ofOtherDirectory = await startOrphan(firstLine)
    const withParent = startCommand(['env', `LEASTWISE_SECRETS_DIR=${directory}`, 'sh', '-c', 'echo up; read -r line'])
    await withParent.printed(/up/)
    const helpers = readFileSync(`/proc/${own}/task/${own}/children`, 'utf8').trim().split(' ')
    process.kill(Number(own), 'SIGKILL')
    await until('the end of all', () => ![...pids, ...helpers].some(isAlive) && !existsSync(directory))
    expect([older, ofOtherDirectory, String(withParent.child.pid)].map(isAlive)).toEqual([true, true, true])
  })

  it('is the only one: a manager starts no command, and an eviction ends a program that ignores SIGTERM', async () => {
    const { run, manager, nodeId } = await openRunCluster()
    const { ended, printed } = run('--secret', 'db', '--stop-grace', '1s', ...sh(`trap '' TERM; ${IDLE}`))
    const [shell = '', , directory = ''] = await printed(READY)
    await expect(manager.tasks.create({ command: ['true'] })).rejects.toMatchObject({ code: 'NO_NODE_READY' })
    await manager.nodes.evict(nodeId())
    expect(await ended).toMatchObject({ code: 125, stderr: expect.stringContaining('NODE_EVICTED') as string })
    expect([isAlive(shell), existsSync(directory)]).toEqual([false, false])
  })

  it('keeps the terminal, gets Ctrl-C once, and ends there too when run is killed', async () => {
    const { commandOf } = await openRunCluster()
    const traps = `trap '' HUP; n=0; trap 'n=$((n+1)); echo "int $n"' INT; trap 'echo "sum $n"' USR1`
    const script = `${traps}; read -r word </dev/tty; echo "read $word"; ${IDLE}`
    const { child, printed } = startCommand(inTerminal(commandOf(sh(script))))
    child.stdin.write('typed\n')
    const [shell = '', sleeper = '', , own] = await printed(READY)
    await printed(/read typed/)
    const children = () => readFileSync(`/proc/${own}/task/${own}/children`, 'utf8').trim().split(' ')
    const before = children()
    child.stdin.write('\u0003')
    await printed(/int 1/)
    await until('run has handled the signal', () => children().some((pid) => !before.includes(pid)))
    process.kill(Number(own), 'SIGUSR1')
    expect(await printed(/sum (\d)/)).toEqual(['1'])
    process.kill(Number(own), 'SIGINT')
    await printed(/int 2/)
    process.kill(Number(own), 'SIGKILL')
    await until('the end of all', () => ![shell, sleeper].some(isAlive))
  })

  it('gets Ctrl-C in a process group of its own', async () => {
    const { commandOf } = await openRunCluster()
    const { child, printed } = startCommand(inTerminal(commandOf(['--', 'timeout', '600', ...sh(IDLE).slice(1)])))
    await printed(READY)
    child.stdin.write('\u0003')
    expect(await printed(/code (\d+)\s/)).toEqual(['130'])
  })

  it.skipIf(spawnSync('unshare', [...NEW_PIDS, 'true']).status !== 0 || !('execve' in process))(
    'gets the stop signal of a container with a terminal, and Ctrl-C only once',
    async () => {
      const { commandOf } = await openRunCluster()
      const traps = ['INT', 'QUIT', 'WINCH', 'USR1'].map(
        (name) => `trap 'got="$got ${name}"; echo "got$got."' ${name};`,
      )
      const script = `${traps.join(' ')} ${IDLE}`
      const outer = ['sh', '-c', 'echo "outer $$."; exec "$@"', 'sh', 'unshare', ...NEW_PIDS]
      const { child, printed } = startCommand(inTerminal([...outer, ...commandOf(sh(script))]))
      await printed(READY)
      const [pid] = await printed(/outer (\d+)\./)
      const first = Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8'), 10)
      process.kill(first, 'SIGQUIT')
      await printed(/got QUIT\./)
      process.kill(first, 'SIGWINCH')
      await printed(/got QUIT WINCH\./)
      child.stdin.write('\u0003')
      await printed(/got QUIT WINCH INT\./)
      // This signal takes the way that a second SIGINT would have taken, and comes after it.
      process.kill(first, 'SIGQUIT')
      await printed(/got QUIT WINCH .* QUIT\./)
      process.kill(first, 'SIGUSR1')
      expect(await printed(/got QUIT WINCH (.*) USR1\./)).toEqual(['INT QUIT'])
      process.kill(first, 'SIGKILL')
    },
  )

  it('may run beside run, which leaves their shared pipes blocking', async () => {
    const { commandOf } = await openRunCluster()
    const directory = memoryDir()
    const script = `exec 3<&0; "$@" <&3 & until [ -e "$0/db" ]; do sleep 0.1; done; grep -h flags /proc/$!/fdinfo/[012]; kill $!; wait`
    const command = commandOf(['--secrets', directory, '--secret', 'db'])
    const { stdout } = await startCommand(['sh', '-c', script, directory, ...command]).ended
    const flags = stdout.match(/\d+/g)?.map((octal) => Number.parseInt(octal, 8) & constants.O_NONBLOCK)
    expect(flags).toEqual([0, 0, 0])
  })

  it('ends a script of bash at Ctrl-C, after its files are wiped', async () => {
    const { commandOf } = await openRunCluster()
    const command = commandOf(['--secret', 'db', ...sh('echo "ready $LEASTWISE_SECRETS_DIR"; read -r line')])
    const { child, printed } = startCommand(inTerminal(['bash', '-c', '"$@"; exit 3', 'bash', ...command]))
    const [directory = ''] = await printed(/ready (\S+)\s/)
    child.stdin.write('\u0003')
    expect([await printed(/code (\d+)\s/), existsSync(directory)]).toEqual([['130'], false])
  })

  it('is refused with the cause if it is a script with CRLF', async () => {
    const { run, root } = await openRunCluster()
    writeFileSync(join(root, 'start'), '#!/bin/sh\r\n', { mode: 0o755 })
    const { ended } = run('--', join(root, 'start'))
    expect(await ended).toMatchObject({ code: 127, stderr: expect.stringContaining('CRLF') as string })
  })

  it('runs below process 1', requires('mount'), async () => {
    const { commandOf } = await openRunCluster()
    const reaped = 'pid=$(sleep 0.1 >/dev/null & echo $!); while [ -e /proc/$pid ]; do sleep 0.1; done;'
    const variable = 'tr "\\0" "\\n" </proc/$$/environ | grep -e ^node.name -e ^LEASTWISE_CARRIED'
    const traps = `trap 'exit 9' TERM; trap 'echo got INT' INT; trap 'echo got TTIN' TTIN`
    const script = `${traps}; cat; ${variable}; ${'execve' in process ? reaped : ''} ${IDLE}`
    const { child, ended, printed } = startCommand([
      'env',
      'node.name=a',
      'unshare',
      ...NEW_PIDS,
      ...commandOf(sh(script)),
    ])
    child.stdin.end('input\n')
    await printed(/^input\nnode.name=a\nready/)
    const first = Number.parseInt(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'), 10)
    process.kill(first, 'SIGINT')
    await printed(/got INT/)
    process.kill(first, 'SIGTTIN')
    await printed(/got TTIN/)
    process.kill(first, 'SIGTERM')
    expect(await ended).toMatchObject({ code: 9, stderr: '' })
  })

  it.skipIf(noOrdinaryUser() !== null)('needs no root, and keeps other users from its files and socket', async () => {
    const { commandOf, manager } = await openRunCluster()
    await manager.identities.grant({ service: 'shop', zone: 'api' })
    const home = tempDir()
    chownSync(home, NOBODY, NOBODY)
    const as = (uid: number) => ['setpriv', `--reuid=${uid}`, `--regid=${uid}`, '--clear-groups']
    const command = commandOf(['--secret', 'db', '--service', 'shop', ...sh(IDLE)], home)
    const { child, ended, printed } = startCommand([...as(NOBODY), ...command])
    const [, , directory = ''] = await printed(READY)
    const use = `cat ${directory}/db; test -w ${directory}/../..spiffe.sock && echo ' socket'`
    const seenBy = async (uid: number) => (await startCommand([...as(uid), 'sh', '-c', use]).ended).stdout
    expect([await seenBy(NOBODY), await seenBy(NOBODY - 1)]).toEqual(['amber socket\n', ''])
    child.kill('SIGTERM')
    expect([(await ended).code, existsSync(directory)]).toEqual([143, false])
  })

  it('is started by a process that loads no code of a manager, of containers or of signed work', async () => {
    const { commandOf } = await openRunCluster()
    const probe = `import { Session } from 'node:inspector'
      process.on('exit', () => {
        const session = new Session()
        session.connect()
        session.on('Debugger.scriptParsed', ({ params }) => params.url.startsWith('file:') && console.log(params.url))
        session.post('Debugger.enable')
      })`
    const [node = '', ...args] = commandOf(['--secret', 'db', '--', 'true'])
    const { stdout } = await startCommand([
      node,
      '--import',
      `data:text/javascript,${encodeURIComponent(probe)}`,
      ...args,
    ]).ended
    const code = stdout
      .trim()
      .split('\n')
      .map((url) => readFileSync(new URL(url), 'utf8'))
    const names = [
      'openRunFiles',
      'createSwarmServer',
      'createIdentityIssuer',
      'connectContainerEngine',
      'serveWorkloadApi',
    ]
    expect(names.filter((name) => code.some((text) => text.includes(`function ${name}(`)))).toEqual(['openRunFiles'])
    expect(stdout).not.toMatch(/start-manager|\/dist\/(chunks\/)?(raftlog|log|trust)\b/)
  })
})
