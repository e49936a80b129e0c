import { chooseTmpfs } from '@leastwise/secrets/node/tmpfs/choose-tmpfs.ts'
import { expect, it } from 'vitest'
import { requires } from '../../../../support/probes.ts'
import { failWith, mockFs } from '../mock-fs.ts'

it('chooseTmpfs names each directory that it has tried, with its fault', requires('tmpfs'), () => {
  mockFs('mkdirSync', /^\/dev\/shm\//, failWith('EROFS'))
  mockFs('lstatSync', /^\/run\/user\//, failWith('ENOENT'))
  const choose = () => chooseTmpfs({ name: 'node' })
  expect(choose).toThrowCode('MOUNT_FAILED')
  expect(choose).toThrow(/\/dev\/shm: .*EROFS.* \/run\/user\/\d+: .*ENOENT/)
})
