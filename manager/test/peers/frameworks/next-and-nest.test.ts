import { existsSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import {
  BUILD_LIMIT_MS,
  enterProject,
  installProject,
  lacksPackage,
  readPage,
} from '../../../../test/peers/support/user-project.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'

const NEXT = ['next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1']
const NEST = [...['common', 'core', 'platform-express'].map((name) => `@nestjs/${name}@12.6.3`), 'rxjs@7.8.2']
const MODULES = resolve(import.meta.dirname, '../../../../node_modules')
const LIMIT = { timeout: 2 * BUILD_LIMIT_MS }

/** Stops the server on port 3000, and waits for the shell's jobs. */
const STOP_SERVER = String.raw`kill "$(ss -Hltnp 'sport = :3000' | grep -oP 'pid=\K\d+')"; wait`

describePeer('the example for', needs('root', 'unshare', 'ip', 'curl') ?? lacksPackage(), () => {
  it('Next.js opens nothing during a build, and keeps its manager over an edit under next dev', LIMIT, async () => {
    const project = tempDir()
    await installProject(project, NEXT)
    await using shell = await enterProject(project)
    const { run, follow } = shell
    const [withManager = '', withAgent = ''] = readPage('../manager/examples/recipes/nextjs.md').split('## An agent')
    await run('export NEXT_TELEMETRY_DISABLED=1')
    expect(withManager).toContain('$ npx next build\n')
    await follow(withManager.replace('$ npx next build\n', '$&$ test ! -e manager\n'))
    await run('curl -s -w "%{http_code}" -d {} http://127.0.0.1:3000/api/jobs', '401')
    await run(STOP_SERVER)

    await run('next dev > dev.log 2>&1 & await_port 4242')
    await run('node report.mjs', '200 {"from":"…","state":"done"}')
    await run('for file in instrumentation.js lib/*; do echo "void 0" >> $file; done')
    await run('sed -i s/from:/edited:/ app/api/jobs/route.js')
    await expect.poll(() => run('node report.mjs'), { timeout: 60_000 }).toMatch(/^200 \{"edited":/)
    expect(await run('cat dev.log')).not.toMatch(/ALREADY_RUNNING|error|warning/i)
    await run(STOP_SERVER)

    await follow(withAgent)
    writeFileSync(
      join(project, 'app/layout.js'),
      'export default ({ children }) => <html><body>{children}</body></html>',
    )
    await run('start_manager; export JOIN_TOKEN=$(leastwise token create worker --zone web)')
    await run('printf hunter2 | leastwise secret create db-password; leastwise secret grant db-password --zone web')
    await run('next build')
    expect(existsSync(join(project, 'identity'))).toBe(false)
    expect(await run('JOIN_TOKEN=wrong next start || echo "exit $?"')).toMatch(/TOKEN_.*exit 1$/s)
    await run('next start & await_port 3000')
    expect(await run('curl -s http://127.0.0.1:3000')).toContain('<p>The password has 7 bytes.</p>')
  })

  it('NestJS serves an agent, and ends at SIGTERM while the agent is connected', LIMIT, async () => {
    const project = tempDir()
    await installProject(project, NEST)
    const compilerOptions = {
      strict: true,
      module: 'nodenext',
      target: 'es2023',
      experimentalDecorators: true,
      emitDecoratorMetadata: true,
      skipLibCheck: true,
      rootDir: 'src',
      outDir: 'dist',
      types: ['node'],
      typeRoots: [join(MODULES, '@types')],
    }
    writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
    await using shell = await enterProject(project)
    await shell.run('npm pkg set scripts.build="node $REPOSITORY/node_modules/typescript-native/bin/tsc"')
    await shell.follow(readPage('../manager/examples/recipes/nestjs.md'))
    await shell.run('leastwise node ls --data manager | grep worker', '… worker ready …')
    await shell.run('server=$(jobs -p "%node dist"); kill $server; timeout 20 tail --pid $server -f /dev/null')
    await shell.run('node dist/main.js &', 'listening')
  })
})
