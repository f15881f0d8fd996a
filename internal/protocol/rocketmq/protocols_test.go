package rocketmq

import _ "trine/tests/support/protocols"
