package proxy

import _ "trine/tests/protocols"
