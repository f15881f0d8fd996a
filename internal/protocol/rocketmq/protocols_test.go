package rocketmq

import _ "trine/tests/protocols"
