// The recipe of `examples/recipes/tunnel.md` also joins if it ignores the proxy, because the page's machine can reach the
// site directly. So this test looks at the proxy.
import { expect, it } from 'vitest'
import { runCommand, runPage } from '../../docs/run-page.ts'
import { describePeer, needs } from '../support/needs.ts'
import { openPageMachine } from '../support/page-machine.ts'
import { readPage } from '../support/user-project.ts'

const lacks = needs('root', 'unshare', 'ip', 'nginx', 'openssl', 'tinyproxy')

describePeer("the manual's recipe for a forward proxy", lacks, () => {
  it('joins through tinyproxy, and does not go round a proxy that refuses the login', async () => {
    await using shell = await openPageMachine()
    const run = async (command: string): Promise<string> => await runCommand(shell, { line: 0, command, shown: '' })
    await runPage(shell, readPage('../examples/recipes/tunnel.md'))
    expect(await run('cat tinyproxy.log')).toContain('Established connection to host "app.example"')

    await run('wait $! || true; node server.mjs > server.log & await_port 8080')
    const wrongLogin = 'HTTPS_PROXY=http://ada:guess@10.0.0.30:3128'
    await run(`${wrongLogin} JOIN_TOKEN=$(cat worker.token) node worker.mjs > worker.log 2>&1 &`)
    await run('await grep -q -E "ERR_PROXY_TUNNEL|joined" worker.log')
    expect(await run('cat worker.log')).toContain('ERR_PROXY_TUNNEL')
    expect(await run('cat server.log')).not.toContain('has joined')
  })
})
