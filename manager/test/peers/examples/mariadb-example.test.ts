import { execFile } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { startRegistry } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { startDockerd } from '../support/dockerd.ts'

const PEERS = ['dockerd', 'docker', 'docker-registry', 'mariadbd', 'mariadb'] as const
const TIMEOUT_MS = 180_000

describePeer('the example with MariaDB', needs('root', ...PEERS, 'ip', 'nsenter', 'setpriv', 'unshare'), () => {
  it('runs as its page says, and the row survives each step', { timeout: TIMEOUT_MS + 60_000 }, async () => {
    using state = stateDirectory()
    using segment = createSegment(['machine'])
    const here = segment.at('machine')
    await using registry = await startRegistry(state.path, here)
    await using engine = await startDockerd(here, { ownMounts: true })
    const [example, bin] = [join(state.path, 'example'), join(state.path, 'bin')]
    cpSync('manager/examples/mariadb', example, { recursive: true })
    mkdirSync(bin)
    symlinkSync(resolve('manager/packages/cluster/src/leastwise.js'), join(bin, 'leastwise'))

    const blocks = [...readFileSync(join(example, 'README.md'), 'utf8').matchAll(/^```sh\n(.*?)^```$/gms)]
    const script = [`trap 'kill $(jobs -p) 2> /dev/null || true; wait' EXIT`, ...blocks.map(([, block]) => block)].join(
      '\n',
    )
    const [command, ...args] = here.enter(['/bin/bash', '--norc', '-euc', script])
    const { stdout, stderr } = await promisify(execFile)(command, args, {
      cwd: example,
      timeout: TIMEOUT_MS,
      env: {
        PATH: [bin, dirname(process.execPath), dirname(program('mariadbd')), '/usr/sbin:/usr/bin:/sbin:/bin'].join(':'),
        HOME: state.path,
        REGISTRY: `127.0.0.1:${registry.port}`,
        DOCKER_HOST: `unix://${engine.directory}/docker.sock`,
      },
    })
    expect(stdout.match(/^plum$/gm)).toHaveLength(5)
    expect(stderr).toContain('leastwise: waiting for mysql (0/1 copies run): ')
    expect(stderr.match(/SERVICE_UPDATE_STOPPED/g)).toHaveLength(1)
    expect(stdout).toMatch(/^mysql .* update-stopped .* a new copy has failed: exit code/m)
    expect(readFileSync(join(example, 'worker.log'), 'utf8').match(/ready for connections/g)).toHaveLength(5)
  })
})
