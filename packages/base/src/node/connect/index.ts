export { ClientSession } from './client-session.ts'
