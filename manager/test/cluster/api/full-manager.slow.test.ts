import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { connectManager, createIdentityFile } from 'leastwise/operator'
import { openManagerLink } from 'leastwise/swarm/node'
import { expect, it, onTestFinished } from 'vitest'
import { formatWarning } from '../../../packages/cli/src/commands/overview-command.ts'
import { toManagerCallError } from '../../../packages/swarm/src/wire/call-errors.ts'

const PATIENT = { timeout: 60_000 }

it('a manager at its limit of connections renews its agents, and shows the limit to local and remote operators', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'lw-'))
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }))
  let address = ''
  await using manager = await openManager({
    directory: join(directory, 'manager'),
    listen: '127.0.0.1:0',
    operatorListen: '127.0.0.1:0',
    maxConnections: 1,
    onEvent: (event) => {
      if (event.event === 'ready') address = event.operatorAddress ?? ''
    },
  })
  const { token } = await manager.tokens.create({ role: 'worker' })
  await using agent = await openAgent({ directory: join(directory, 'agent'), managers: [manager.address], token })
  const node = () => manager.nodes.list({ role: 'worker' })[0]
  await expect.poll(() => node()?.state, PATIENT).toBe('ready')
  const former = node()?.serial
  await manager.nodes.renew(agent.id)
  await expect.poll(() => node()?.serial, PATIENT).not.toBe(former)

  const full = { kind: 'bundle', trustBundle: Buffer.from(manager.trustBundle) } as const
  using link = openManagerLink(manager.address, full)
  const refusal = await link.nodeCa.issueNodeCertificate({}).then(() => null, toManagerCallError)
  expect(refusal).toMatchObject({ code: 'MANAGER_UNREACHABLE' })
  expect(refusal?.message).toContain('maxConnections')

  const identity = join(directory, 'identity')
  const { pem } = await manager.operators.issue({ name: 'alice', csr: await createIdentityFile(identity) })
  appendFileSync(identity, pem)
  await using remote = await connectManager({ address, identity })
  await using local = await connectManager({ directory: join(directory, 'manager') })
  const warning = { kind: 'connections-high', count: 1, some: ['maxConnections 1'] } as const
  for (const client of [remote, local]) expect((await client.status()).cluster?.warnings).toContainEqual(warning)
  expect(formatWarning(warning, 0)).toMatch(/^With 1 node, .*: maxConnections 1\. .*--max-connections/)
})
