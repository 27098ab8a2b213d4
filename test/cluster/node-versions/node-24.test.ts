import { testOnNode } from './on-node.ts'

const test = testOnNode(24)

test.run()
