package convert

import _ "trine/tests/protocols"
