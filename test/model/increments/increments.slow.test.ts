import { openSecrets, receiveSecrets } from 'leastwise/secrets/node'
import { expect, it } from 'vitest'
import { requires } from '../../support/probes.ts'
import { CASES, compareTwins } from './twins.ts'

it('incremental sets give a worker the same tasks and files as complete sets', requires('tmpfs'), async () => {
  expect(await compareTwins({ openSecrets, receiveSecrets })).toEqual(expect.arrayContaining(CASES))
})
