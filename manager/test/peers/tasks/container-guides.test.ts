import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { copyFileSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { text as readText } from 'node:stream/consumers'
import { expect, it } from 'vitest'
import { blocks } from '../../../../test/docs/blocks.ts'
import { fileNameOf } from '../../../../test/docs/page-steps.ts'
import { makeCa, makeServerCertificate } from '../../../../test/peers/support/cfssl.ts'
import { startRegistry, startServer } from '../../../../test/peers/support/image-servers.ts'
import { describePeer, needs, program } from '../../../../test/peers/support/needs.ts'
import { createSegment } from '../../../../test/peers/support/netns.ts'
import { stateDirectory } from '../../../../test/peers/support/state-directory.ts'
import { importBusybox } from '../support/busybox-image.ts'
import { startDockerd } from '../support/dockerd.ts'

const PROGRAMS = ['docker', 'cosign', 'curl'] as const
const SERVERS = ['dockerd', 'docker-registry', 'notary-server'] as const
const NOTARY_PORT = 4443
const PASSPHRASE = 'a long passphrase'
const LIMIT_MS = 150_000
/** The manager of the tutorial. */
const START_MANAGER = [
  'export LEASTWISE_DATA=manager',
  'leastwise manager --data manager --listen 127.0.0.1:4242 > manager.log & MANAGER=$!',
  'until leastwise status 2> /dev/null; do sleep 0.2; done',
]

/** The `sh` blocks of a page, and a command that writes each block with a file name. */
const commandsOf = (page: string): readonly string[] =>
  blocks(readFileSync(resolve(page), 'utf8')).flatMap((block) => {
    const file = fileNameOf(block)
    if (file === undefined) return block.language === 'sh' ? block.text : []
    return `cat > ${file} <<'END'\n${block.text}\nEND`
  })

/** Writes the configuration of a Notary server with a private CA, and gives that CA to the user of the directory. */
function configureNotary(home: string): string {
  const { certificate, key } = makeServerCertificate(home, makeCa(home, 'ca', { algo: 'ecdsa', size: 256 }))
  const trusted = join(home, `.docker/tls/127.0.0.1:${NOTARY_PORT}`)
  mkdirSync(trusted, { recursive: true })
  copyFileSync(join(home, 'ca.pem'), join(trusted, 'ca.crt'))
  const server = { http_addr: `127.0.0.1:${NOTARY_PORT}`, tls_cert_file: certificate, tls_key_file: key }
  const config = { server, trust_service: { type: 'local' }, storage: { backend: 'memory' } }
  writeFileSync(join(home, 'notary.json'), JSON.stringify(config))
  return join(home, 'notary.json')
}

const NEEDS = needs('root', ...PROGRAMS, ...SERVERS, 'busybox', 'cfssl', 'ip', 'nsenter', 'setpriv', 'unshare')

describePeer('the guides to containers and signed images', NEEDS, () => {
  it('run as they are written, and leave no container', { timeout: LIMIT_MS + 30_000 }, async () => {
    using state = stateDirectory()
    using segment = createSegment(['machine'])
    const [home, here] = [state.path, segment.at('machine')]
    await using registry = await startRegistry(home, here)
    await using _notary = await startServer(
      NOTARY_PORT,
      [program('notary-server'), '-config', configureNotary(home)],
      home,
      here,
    )
    await using engine = await startDockerd(here, { ownMounts: true })
    await importBusybox(engine, 'busybox')
    for (const name of ['bin', 'empty']) mkdirSync(join(home, name))
    for (const name of PROGRAMS) symlinkSync(program(name), join(home, 'bin', name))
    symlinkSync(resolve('node_modules'), join(home, 'node_modules'))

    const socket = join(engine.directory, 'docker.sock')
    const steps = commandsOf('manager/docs/guides/containers.md')
    const script = [
      "trap 'kill $WORKER $MANAGER 2> /dev/null || true' EXIT",
      ...START_MANAGER,
      ...steps.slice(0, -1),
      ...commandsOf('manager/examples/recipes/signed-images.md'),
      ...steps.slice(-1),
      'kill "$MANAGER"; wait "$MANAGER"',
    ]
      .join('\n')
      .replaceAll('127.0.0.1:5000', `127.0.0.1:${registry.port}`)
      .replaceAll('/run/docker.sock', socket)
    const [shell, ...args] = here.enter(['/bin/sh', '-ec', `exec 2>&1\n${script}`])
    const child = spawn(shell, args, {
      cwd: join(home, 'empty'),
      env: {
        PATH: [join(home, 'bin'), resolve('node_modules/.bin'), dirname(process.execPath), '/usr/bin:/bin'].join(':'),
        HOME: home,
        DOCKER_HOST: `unix://${socket}`,
        COSIGN_PASSWORD: PASSPHRASE,
        DOCKER_CONTENT_TRUST_ROOT_PASSPHRASE: PASSPHRASE,
        DOCKER_CONTENT_TRUST_REPOSITORY_PASSPHRASE: PASSPHRASE,
      },
      stdio: ['ignore', 'pipe', 'ignore'],
      detached: true,
    })
    const limit = setTimeout(() => process.kill(-child.pid!, 'SIGKILL'), LIMIT_MS)
    const [stdout] = await Promise.all([readText(child.stdout), once(child, 'exit')])
    clearTimeout(limit)
    expect(child.exitCode, stdout).toBe(0)
    expect(stdout.match(/^hello$/gm), stdout).toHaveLength(2)
    for (const text of [
      'NOT_SIGNED',
      'refused\n',
      '\nsigned by the operators\n',
      'cosign counts',
      'docker trust counts',
    ])
      expect(stdout).toContain(text)
    expect(stdout).toMatch(/^run 127\.0\.0\.1:\d+\/built\/tool@sha256:[0-9a-f]{64}$/m)
    expect(stdout).not.toContain('plum-and-pepper')
    expect((await engine.docker(['ps', '--all', '--quiet'])).stdout).toBe('')
  })
})
