// Scripts put the output of a command into other commands, and people copy its advice. A manager chooses both.
import { describe, expect, it, vi } from 'vitest'
import { describeHealthCondition } from '../../packages/cli/src/output/condition-in-words.ts'
import { operate } from '../cluster/support/operator-command.ts'

const { callManager } = vi.hoisted(() => ({ callManager: vi.fn<() => Promise<unknown>>() }))
vi.mock('@leastwise/operator', async (importOriginal) => ({ ...(await importOriginal<object>()), callManager }))

const COMMAND = 'x$(reboot)'
const TOKEN = { id: 'k3v9', role: 'worker', token: 'SWMTKN-1-abc-def', expiresAt: null, maxUses: 1 }

async function operateWith(answer: object, line: string) {
  callManager.mockResolvedValue(answer)
  return await operate([...line.split(' '), '--data', 'manager'])
}

describe('the answer of a compromised manager', () => {
  it('is printed if it is honest', async () => {
    expect(await operateWith(TOKEN, 'token create worker')).toMatchObject({ code: 0, stdout: `${TOKEN.token}\n` })
  })

  it.each(['jörg', 'CORP\\erin', "o'brien", 'app[bot]'])('may repeat the name %s, which was typed', async (id) => {
    expect(await operateWith({ id }, `operator rm ${id} --revoke`)).toMatchObject({ code: 0, stdout: `${id}\n` })
  })

  it.each([
    ['operator rm jörg --revoke', { id: `jörg${COMMAND}` }],
    ['token create worker', { ...TOKEN, token: COMMAND }],
    ['token create worker --json', { ...TOKEN, token: COMMAND }],
    ['token create worker', { ...TOKEN, token: [COMMAND] }],
    ['token create worker', { ...TOKEN, token: '-oProxyCommand=reboot' }],
    ['token rotate worker', { ...TOKEN, id: 'a; reboot' }],
    ['token revoke k3v9', { id: COMMAND }],
  ])('is refused if a script would run it: %s, %j', async (line, answer) => {
    const { code, stdout, stderr } = await operateWith(answer, line)
    expect(code).toBe(1)
    expect(stderr).toContain('ANSWER_LOST: the manager has answered with an invalid')
    expect(stdout + stderr).not.toContain('reboot')
  })

  it('is quoted in each command that is advised', async () => {
    const { stderr } = await operateWith({ ...TOKEN, managers: [COMMAND] }, 'token create worker')
    expect(stderr).toContain(`--join '${COMMAND}' --token-file`)
    const condition = { kind: 'sealed-value-refused', secret: COMMAND, since: 0 } as const
    expect(describeHealthCondition(condition, { instant: String })).toContain(`--again '${COMMAND}' --trust`)
  })
})
