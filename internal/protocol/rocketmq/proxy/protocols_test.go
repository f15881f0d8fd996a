package proxy

import _ "trine/tests/support/protocols"
