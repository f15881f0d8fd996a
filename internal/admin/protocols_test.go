package admin

import _ "trine/tests/support/protocols"
