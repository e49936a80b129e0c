// The tests of this folder provoke a message, take a call of leastwise from its text, and run that call.

import * as managerPackage from '@leastwise/manager'
import { expect, onTestFinished, vi } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { serveOperatorSocket } from '../../../packages/manager/src/server/operators/operator-server.ts'
import { operate } from '../../cluster/support/operator-command.ts'
import { createPageReader, textOf } from '../../console/page-text.ts'
import { openBed } from '../../manager/nodes/restore/restore-bed.ts'
import { fillIn, findCall, type Values } from './calls.ts'

/** The two places that show the problems of a cluster. */
export const VIEWS = ['status', 'console'] as const
type View = (typeof VIEWS)[number]

/** Runs a call that must succeed, and returns all its output. */
export async function run(call: string, values: Values = {}, typed = ''): Promise<string> {
  const [command = '', file] = call.split(' < ')
  const input = file === undefined ? typed : fillIn(file, values).join('')
  const { code, stdout, stderr } = await operate(fillIn(command, values), input)
  expect(code, `${call}: ${stderr}`).toBe(0)
  return stdout + stderr
}

export const follow = async (text: string, start: string, values?: Values, typed?: string): Promise<string> =>
  await run(findCall(text, start), values, typed)

/** Sends the calls of this test to the manager in `directory`. */
export function useManagerIn(directory: string): string {
  vi.stubEnv('LEASTWISE_DATA', directory)
  onTestFinished(() => void vi.unstubAllEnvs())
  return directory
}

/** Returns the text of a console page, with a line for each row, and a backtick after each call. */
export async function readConsole(manager: Parameters<typeof createPageReader>[0], route: string, now?: () => number) {
  const { html } = await createPageReader(manager, now)(route)
  return html.replaceAll('</code>', '`').split('<tr>').map(textOf).join('\n')
}

/** Gives the newest manager of a testbed a socket, so that commands reach it. */
export async function serveTestbed(): Promise<string> {
  const [opened, data] = [vi.spyOn(managerPackage, 'serveCluster'), useManagerIn(tempDir())]
  const server = await serveOperatorSocket(data, (path) => {
    const { operations } = opened.mock.settledResults.at(-1)!.value as managerPackage.ServingManager
    return operations.find(path, { by: { kind: 'socket' } })
  })
  onTestFinished(() => {
    opened.mockRestore()
    server.close()
  })
  return data
}

/** A cluster in a testbed, with a node and a secret that no hint is about. */
export async function openCluster(view: View = 'status') {
  const data = await serveTestbed()
  const cluster = await openBed()
  const { bed, manager, soon } = cluster
  await manager().secrets.import('other=heron', { grant: { zone: 'web' } })
  const bystander = await cluster.join('bystander', { zone: 'web' })
  const show = async (route: string): Promise<string> => await readConsole(manager(), route, bed.now)
  const findLine = async (words: string): Promise<string> =>
    (await (view === 'status' ? run('status') : show('/'))).split('\n').find((line) => line.includes(words)) ?? ''
  const expectKept = async (): Promise<void> => {
    await soon('the bystander', () => cluster.isReady(bystander))
    expect(manager().nodes.inspect(bystander.id)).toMatchObject({ zone: 'web', labels: { name: 'bystander' } })
    expect(manager().secrets.inspect('other').grants).toMatchObject([{ zone: 'web' }])
    expect(String(await bystander.agent.secrets.get('other'))).toBe('heron')
  }
  const problem = async (words: string): Promise<string> => {
    await soon(`the problem "${words}"`, async () => (await findLine(words)) !== '')
    return await findLine(words)
  }
  /** Waits for the problem that has these words, follows its hint, and waits for its end. */
  const cure = async (words: string, start: string, values?: Values, typed?: string): Promise<void> => {
    await follow(await problem(words), start, values, typed)
    await soon(`the end of "${words}"`, async () => (await findLine(words)) === '')
    await expectKept()
  }
  return { ...cluster, data, bystander, show, problem, cure, expectKept }
}
