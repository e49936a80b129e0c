import { type CaOptions, openIdentity } from 'leastwise/identity/node'
import { type Call, codeOf, type Home } from './protocol.js'
import { createTasks, type StartTask } from './tasks.js'

export interface WorkerOptions extends Pick<CaOptions, 'clock'> {
  readonly home: Home
  readonly call: Call
  /** The answer of the command `invite`. Only the first start needs it. */
  readonly invitation: { readonly token?: string; readonly trustBundle?: string }
  readonly startTask: StartTask
  readonly log: (line: string) => void
}

export async function openWorker({ home, call, invitation, startTask, log, ...shared }: WorkerOptions) {
  const request: Call = async (via, method, message) => {
    log('requesting a certificate')
    return await call(via, method, message)
  }
  const me = await openIdentity({
    ...shared,
    ...home,
    ...invitation,
    join: async (csr, via) => await request(via, 'Join', { csr, token: invitation.token }),
    renew: async (csr, via) => await request(via, 'Renew', { csr }),
    onRenewalFailed: (error) => log(`will try again: ${codeOf(error)}`),
  })
  const tasks = createTasks(startTask)
  return {
    me,
    poll: async (): Promise<void> => {
      // The signed list brings evictions, a new role and a new root. The identity then renews by itself.
      await me.updateEvictions(await call(me, 'List', {}))
      await tasks.follow(await call(me, 'Tasks', {}))
    },
    close: async (): Promise<void> => await tasks.close().finally(me.close),
    /** The managers accept commands only after a promotion. */
    operate: async (command: string): Promise<string> => await call(me, 'Operate', { command }),
  }
}
