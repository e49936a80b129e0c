export { ClientSession } from '@leastwise/base/node/connect'
