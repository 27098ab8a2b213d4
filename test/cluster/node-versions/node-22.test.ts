import { testOnNode } from './on-node.ts'

const test = testOnNode(22)

test.run()
