import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { expect, it, onTestFinished } from 'vitest'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const PATH = `${resolve(import.meta.dirname, '../../../../node_modules/.bin')}:${dirname(process.execPath)}:/usr/bin:/bin`

/** The keys that a user presses, and the arguments that result. */
const TYPED = [
  ['tok\tcr\tw\t--tt\t', 'token|create|worker|--ttl'],
  ['--manager a.example:4242 stat\t', '--manager|a.example:4242|status'],
  ['manager --engine=e\t--ca-key my\t', 'manager|--engine=etcd|--ca-key|my key.pem'],
  ['status --identity=my\t', 'status|--identity=my key.pem'],
] as const

describePeer('the Tab key in a terminal', needs('script', 'zsh'), () => {
  it.each([
    ['bash --norc', 'eval "$(leastwise completion bash)"; complete -F _leastwise lw'],
    ['zsh -f', 'bindkey -e; eval "$(leastwise completion zsh)"'],
    ['zsh -f', 'bindkey -e; leastwise completion zsh > f/_leastwise; fpath+=~/f; autoload compinit; compinit -u'],
  ])('completes commands, flags, values and files in %s after %s', async (shell, setup) => {
    const cwd = tempDir()
    mkdirSync(join(cwd, 'f'))
    writeFileSync(join(cwd, 'my key.pem'), '')
    const env = { PATH, HOME: cwd, TERM: 'xterm' }
    const terminal = spawn(program('script'), ['-qc', shell, '/dev/null'], { cwd, env })
    const exited = once(terminal, 'exit')
    onTestFinished(() => void terminal.kill('SIGKILL'))
    terminal.stdout.resume()
    const noted = (): string => (existsSync(join(cwd, 'noted')) ? readFileSync(join(cwd, 'noted'), 'utf8') : '')
    terminal.stdin.write(`${setup}; alias lw=leastwise; note() { local IFS='|'; echo "$*" > noted; }; note ready\n`)
    await expect.poll(noted).toBe('ready\n')
    for (const [keys, result] of TYPED) {
      // Ctrl-A goes to the start of the line.
      terminal.stdin.write(`leastwise ${keys}\u0001note \n`)
      await expect.poll(noted).toBe(`leastwise|${result}\n`)
    }
    terminal.stdin.write('lw sec\t\u0001note \n')
    await expect.poll(noted).toBe('lw|secret\n')
    terminal.stdin.write('exit\n')
    await exited
  })
})
