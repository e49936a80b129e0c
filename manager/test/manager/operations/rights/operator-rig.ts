import { appendFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type ManagerEvent, type OperatorMethods, openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { connectManager, createIdentityFile, type OperatorRights } from 'leastwise/operator'
import { onTestFinished } from 'vitest'

/** Opens a manager with a port for operators, until the end of the test. */
export async function openOperatorRig(options: Partial<Parameters<typeof openManager>[0]> = {}) {
  const directory = mkdtempSync(join(tmpdir(), 'rights-'))
  const events: ManagerEvent[] = []
  const manager = await openManager({
    ...((options.log ?? options.store) === undefined ? { directory: join(directory, 'manager') } : {}),
    listen: '127.0.0.1:0',
    operatorListen: '127.0.0.1:0',
    onEvent: (event) => events.push(event),
    ...options,
  })
  onTestFinished(async () => {
    await manager.close()
    rmSync(directory, { recursive: true, force: true })
  })
  const address = events.flatMap((one) => ('operatorAddress' in one ? one.operatorAddress : [])).join('')
  let files = 0
  const newPath = (): string => join(directory, String((files += 1)))
  const issue = async (
    name: string,
    rights: OperatorRights = {},
    by: Pick<OperatorMethods, 'issue'> = manager.operators,
  ) => {
    const identity = newPath()
    const { id, pem } = await by.issue({ name, csr: await createIdentityFile(identity), ...rights })
    appendFileSync(identity, pem)
    return { id, identity, ...(await connectManager({ address, identity })) }
  }
  const joinWith = async ({ token }: { readonly token: string }) => {
    const agent = await openAgent({ directory: newPath(), managers: [manager.address], token })
    onTestFinished(agent.close)
    return agent
  }
  return { manager, address, events, data: join(directory, 'manager'), newPath, issue, joinWith }
}

/** Returns the code with which a call fails, or `ok`. */
export const outcomeOf = async (call: Promise<unknown>): Promise<string> =>
  await call.then(
    () => 'ok',
    (error: unknown) => (error as { readonly code?: string }).code ?? String(error),
  )
