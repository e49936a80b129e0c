import { Secret } from 'leastwise/secrets'
import { expect, it } from 'vitest'
import { type OpenedValues, openTaskValues } from '../../../packages/agent/src/sealed/task-values.ts'

it('a node decrypts each sealed file once, and wipes its value when no task has it any more', async () => {
  const [opened, decrypted] = [new Map() as OpenedValues, [] as Uint8Array[]]
  const { signal } = new AbortController()
  const nothing = async (): Promise<void> => {
    await Promise.resolve()
  }
  let file = Uint8Array.of(1)
  const decrypt = async (): Promise<Uint8Array> => {
    decrypted.push(Uint8Array.of(7))
    return await Promise.resolve(decrypted.at(-1)!)
  }
  const tasks = [1, 2].map(() =>
    openTaskValues({
      verifier: { verify: () => decrypt, refresh: nothing },
      opened,
      reader: { read: async () => await Promise.resolve(Secret.copyOf(file)) },
      versions: () => new Map(),
      names: new Map([['s1', 'db']]),
      refresh: nothing,
      onRefused: () => undefined,
    }),
  )
  const afterwards = async (): Promise<readonly number[]> => {
    await new Promise(setImmediate)
    return decrypted.flatMap((value) => [...value])
  }
  await Promise.all(tasks.map(async (task) => await task.read('s1', { signal })))
  file = Uint8Array.of(2)
  await tasks[0]!.read('s1', { signal })
  expect(await afterwards()).toEqual([7, 7])
  tasks[1]!.close()
  expect(await afterwards()).toEqual([0, 7])
  tasks[0]!.close()
  expect([await afterwards(), opened.size]).toEqual([[0, 0], 0])
})
