import { describe, expect, it, vi } from 'vitest'

interface Rules {
  readonly initial: number
  readonly evolve: () => number
  readonly decide: (state: number, command: object) => never[]
}

interface Committer extends AsyncDisposable {
  readonly commit: (command: object) => Promise<unknown>
}

/** Tests which command `decide` gets if the caller changes or reuses its object. */
export function describeKeptCommands(kind: string, openWith: (rules: Rules) => Promise<Committer>): void {
  describe(`the command of a ${kind} in a store`, () => {
    const link = new URL('https://shop.test')
    const make = () => ({
      link,
      user: { id: 1 },
      bytes: Buffer.of(1),
      list: [1],
      at: new Date(1),
      map: new Map([[1, 1]]),
    })

    async function open() {
      const decide = vi.fn((_state: number, _command: object) => [])
      const opened = await openWith({ initial: 0, evolve: () => 0, decide })
      return { ...opened, last: () => decide.mock.lastCall?.[1] }
    }

    it('keeps its identity, so a set of banned users works', async () => {
      await using state = await open()
      const command = make()
      await state.commit(command)
      expect(state.last()).toBe(command)
    })

    it('keeps the identity or else the content of plain data', async () => {
      await using state = await open()
      const command = { user: { id: 1 }, zones: ['web'] }
      await state.commit(command)
      expect(state.last()).toBe(command)
      for (const change of [
        (): unknown => command.user.id++,
        () => command.zones.push('pay'),
        () => (command.zones = []),
      ]) {
        const before = structuredClone(command)
        await Promise.all([state.commit(command), change()])
        expect(state.last()).toEqual(before)
      }
    })

    it('keeps its content if it is reused', async () => {
      await using state = await open()
      const changes: ((command: ReturnType<typeof make>) => unknown)[] = [
        (command) => Object.assign(command, { zone: 'pay' }),
        ({ user }) => user.id++,
        ({ bytes }) => bytes.fill(0),
        ({ list }) => list.pop(),
        ({ at }) => at.setTime(2),
        ({ map }) => map.set(1, 2),
      ]
      for (const change of changes) {
        const command = make()
        await Promise.all([state.commit(command), change(command)])
        expect(state.last()).toEqual(make())
      }
    })
  })
}
